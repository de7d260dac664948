"""A member of a group, made with kafka-python: prints the value of each record that it is given, a line each.

Usage: member.py HOST:PORT GROUP TOPIC
"""
import sys

from kafka import KafkaConsumer

ADDR, GROUP, TOPIC = sys.argv[1:]
consumer = KafkaConsumer(TOPIC, bootstrap_servers=ADDR, group_id=GROUP, auto_offset_reset="earliest",
                         heartbeat_interval_ms=300, session_timeout_ms=10000)
consumer.topics()  # before the first join: see subscribe() in kafka_python_basic.py
for message in consumer:
    print(message.value.decode(), flush=True)
