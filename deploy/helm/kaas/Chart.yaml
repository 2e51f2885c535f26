apiVersion: v2
name: kaas
description: A Kafka-compatible streaming broker that keeps its partitions on one shared volume
type: application
version: 0.10.0
appVersion: 0.10.0
kubeVersion: ">=1.29.0-0"
keywords: [kafka, streaming, messaging]
