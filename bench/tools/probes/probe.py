"""The probe for librdkafka; see bench/support/probe.ts."""

import os
import sys
import time

from confluent_kafka import Consumer, Producer

bootstrap, name, *settings = sys.argv[1:]
config = {"bootstrap.servers": bootstrap, "log_level": 2} | dict(setting.split("=") for setting in settings)


def report(operation, message):
    print(operation, message.partition(), int(message.value()), flush=True)


def delivered(error, message):
    report("fail" if error else "write", message)


producer = Producer(config | {"enable.idempotence": True})
consumer = Consumer(config | {"group.id": name, "auto.offset.reset": "earliest"})
consumer.subscribe([os.environ.get("PROBE_SOURCE", name)])
while True:
    for partition in range(12):
        producer.produce(name, str(time.time_ns() // 1_000_000), partition=partition, on_delivery=delivered)
    next_round = time.monotonic() + 0.2
    while time.monotonic() < next_round:
        producer.poll(0)
        message = consumer.poll(0.05)
        if message is None:
            continue
        if message.error():
            print("error", message.error(), flush=True)
        else:
            report("read", message)
