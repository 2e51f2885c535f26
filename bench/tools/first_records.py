"""first_records.py BOOTSTRAP TOPICS PARTITIONS: writes a record to each partition of topic-0, topic-1, … with librdkafka."""
import sys

from confluent_kafka import Producer

bootstrap, topics, partitions = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
producer = Producer({"log_level": 3, "bootstrap.servers": bootstrap, "enable.idempotence": True})
errors = []
for topic in range(topics):
    for partition in range(partitions):
        producer.produce(f"topic-{topic}", b"x" * 1000, partition=partition, on_delivery=lambda error, _: errors.append(error))
producer.flush()
sys.exit(next((str(error) for error in errors if error), None))
