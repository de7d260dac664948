"""Starts the image with Testcontainers for Python; see test_testcontainers.py."""

from testcontainers.community.kafka import KafkaContainer

for module in (KafkaContainer("sordini"), KafkaContainer("sordini:8.0.0").with_kraft()):
    with module:
        print(module.get_wrapped_container().id, module.get_bootstrap_server(), flush=True)
        input()
