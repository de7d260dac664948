"""Sordini, Apache Kafka and the bare hardware, measured in turn. `bench.sh` runs it."""
