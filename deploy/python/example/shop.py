"""A small service that writes an invoice for each order. An invoice may be repeated, with the same key."""

import logging
from threading import Event, Thread

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition


class Billing(Thread):
    def __init__(self, bootstrap: str) -> None:
        super().__init__()
        # Plants a bug that only a failure shows.
        self.commits_before_the_write = False
        self._stopping = Event()
        self._producer = Producer({"bootstrap.servers": bootstrap})
        # librdkafka's automatic commit would include an order that is still being billed.
        self._consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "billing", "enable.auto.commit": False})

    def run(self) -> None:
        self._consumer.subscribe(["orders"])
        while not self._stopping.is_set():
            order = self._consumer.poll(0.1)
            if order is not None and order.error() is None:
                self._bill(order)
        self._consumer.close()
        self._producer.close()

    def __enter__(self) -> "Billing":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self.join()

    def _bill(self, order: Message) -> None:
        errors: list[KafkaError | None] = []
        self._producer.produce("invoices", order.value(), order.key(), on_delivery=lambda e, _: errors.append(e))
        if not self.commits_before_the_write:
            self._producer.flush()
        if any(errors):
            logging.warning("reading order %r again: %s", order.key(), errors[0])
            self._consumer.seek(TopicPartition("orders", order.partition() or 0, order.offset() or 0))
            return
        try:
            self._consumer.commit(message=order, asynchronous=False)
        except KafkaException as error:
            logging.warning("order %r may come again: %s", order.key(), error)
