"""Mirrors of a real Apache Kafka. `mirroring.sh` runs them."""
