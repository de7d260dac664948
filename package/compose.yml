# Three nodes on one machine. Build the image, then: docker compose -f package/compose.yml up --wait
# Containers connect to kafka-1:9092, and programs on the host to localhost:19092.
name: sordini

x-node: &node
  image: sordini
  # The image is built locally; a public one of that name would be somebody else's.
  pull_policy: never
  restart: unless-stopped
  # A node transfers its leaderships and completes requests before it exits.
  stop_grace_period: 45s
  healthcheck:
    test: [CMD, test, -f, /tmp/ready]
    interval: 2s
    start_period: 2m

x-environment: &environment
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_LOG_DIRS: /var/lib/sordini
  SORDINI_READY_FILE: /tmp/ready

services:
  kafka-1:
    <<: *node
    hostname: kafka-1
    ports: ["127.0.0.1:19092:19092"]
    volumes: ["kafka-1:/var/lib/sordini"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_LISTENERS: INSIDE://:9092,HOST://:19092
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-1:9092,HOST://localhost:19092

  kafka-2:
    <<: *node
    hostname: kafka-2
    ports: ["127.0.0.1:29092:29092"]
    volumes: ["kafka-2:/var/lib/sordini"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_LISTENERS: INSIDE://:9092,HOST://:29092
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-2:9092,HOST://localhost:29092

  kafka-3:
    <<: *node
    hostname: kafka-3
    ports: ["127.0.0.1:39092:39092"]
    volumes: ["kafka-3:/var/lib/sordini"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_LISTENERS: INSIDE://:9092,HOST://:39092
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-3:9092,HOST://localhost:39092

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
