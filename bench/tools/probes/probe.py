"""The probe for librdkafka; see bench/support/probe.ts."""

import sys
import time

from confluent_kafka import Consumer, Producer

bootstrap, name, *settings = sys.argv[1:]
config = {"bootstrap.servers": bootstrap, "log_level": 2} | dict(setting.split("=") for setting in settings)


def report(operation, message):
    print(operation, message.partition(), message.timestamp()[1], flush=True)


def delivered(error, message):
    if error:
        sys.exit(str(error))
    report("write", message)


producer = Producer(config | {"enable.idempotence": True})
consumer = Consumer(config | {"group.id": name, "auto.offset.reset": "earliest"})
consumer.subscribe([name])
while True:
    for partition in range(12):
        producer.produce(name, partition=partition, on_delivery=delivered)
    next_round = time.monotonic() + 0.2
    while time.monotonic() < next_round:
        producer.poll(0)
        message = consumer.poll(0.05)
        if message is not None and not message.error():
            report("read", message)
