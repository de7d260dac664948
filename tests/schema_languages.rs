//! Avro, Protobuf and JSON Schema in the registry.
