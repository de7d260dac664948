apiVersion: v2
name: sordini
description: A cluster of Sordini, a Kafka-compatible broker
type: application
version: 0.6.0
appVersion: "0.6.0"
# For the label apps.kubernetes.io/pod-index, which gives each node its ID.
kubeVersion: ">=1.28.0-0"
