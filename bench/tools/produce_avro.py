"""Writes a file of JSON lines as Avro, with the latest schema of a subject: BOOTSTRAP REGISTRY SUBJECT TOPIC FILE."""

import json
import sys

from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

bootstrap, url, subject, topic, path = sys.argv[1:]
registry = SchemaRegistryClient({"url": url})
serialize = AvroSerializer(registry, registry.get_latest_version(subject).schema)
context = SerializationContext(topic, MessageField.VALUE)
producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "queue.buffering.max.messages": 0})
with open(path) as lines:
    for line in lines:
        producer.produce(topic, serialize(json.loads(line), context))
sys.exit(1 if producer.flush(60) else 0)
