#!/bin/bash
# Serializers of others with the schema registry of a broker: $SORDINI, or the one that is built here.
# Those of confluent-kafka and @kafkajs/confluent-schema-registry write and read all languages.
set -e -o pipefail
own=$(dirname "$(realpath "$0")")
dir=$own/../../target/ecosystem/serializers
mkdir -p "$dir"
if [ -z "$SORDINI" ]; then
    (cd "$own/../.." && cargo build --release --quiet --bin sordini)
    SORDINI=$own/../../target/release/sordini
fi
program=$(realpath "$SORDINI")
cd "$dir"
# This script pins the packages.
if ! cmp -s "$own/serializers.sh" installed.sh; then
    python3 -m venv --clear venv
    venv/bin/pip install -q 'confluent-kafka[avro,json,protobuf,schemaregistry]==2.16.2' \
        grpcio-tools==1.86.1 googleapis-common-protos==1.76.1
    npm install --silent --no-audit --prefix node kafkajs@2.2.4 \
        @kafkajs/confluent-schema-registry@4.1.0
    cp "$own/serializers.sh" installed.sh
fi
cat > place.proto <<'PROTO'
syntax = "proto3";
package clients;
message Place { string town = 1; }
PROTO
cat > person.proto <<'PROTO'
syntax = "proto3";
package clients;
import "google/protobuf/timestamp.proto";
import "place.proto";
message Person {
  string name = 1;
  google.protobuf.Timestamp born = 2;
  Place home = 3;
  map<string, int64> scores = 4;
  optional int32 height = 5;
}
PROTO
cat > order.proto <<'PROTO'
syntax = "proto3";
package clients;
import "confluent/type/decimal.proto";
import "google/api/field_behavior.proto";
import "google/type/date.proto";
import "google/type/money.proto";
message Order {
  map<string, int32> counts = 1;
  message Line { string item = 1; }
  message Note { int32 page = 1; }
  string id = 2 [(google.api.field_behavior) = REQUIRED];
  google.type.Money price = 3;
  google.type.Date due = 4;
  confluent.type.Decimal rate = 5;
}
PROTO
# confluent-kafka ships this file only in compiled form, and under another module name.
mkdir -p include/confluent/type
cat > include/confluent/type/decimal.proto <<'PROTO'
syntax = "proto3";
package confluent.type;
message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }
PROTO
venv/bin/python -m grpc_tools.protoc -I. -Iinclude -I"$(echo venv/lib/python*/site-packages)" \
    --python_out=. place.proto person.proto order.proto
sed -i 's/^from confluent\.type /from confluent_kafka.schema_registry.confluent.type /' order_pb2.py
rm -rf data ready said
if [ "${SORDINI_NODES:-1}" = 3 ]; then
    exec python3 "$own/serializers_nodes.py" "$program"
fi
"$program" serve --data data --listen 127.0.0.1:0 --http 127.0.0.1:0 --ready-file ready \
    --http-rest --log error > said &
broker=$!
trap 'kill $broker' EXIT
until [ -s ready ] && grep -q http:// said; do
    kill -0 $broker
    sleep 0.1
done
kafka=$(head -1 ready)
http=$(grep -o 'http://[^/]*' said)
PYTHONPATH=. venv/bin/python "$own/serializers.py" "$kafka" "$http"
PYTHONPATH=. venv/bin/python "$own/serializers_rest.py" "$http"
NODE_PATH=node/node_modules node "$own/serializers.js" "$kafka" "$http"
