"""A small service: the checkout publishes orders, and billing charges each of them once."""

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

# librdkafka gives up on these, but a later attempt may succeed.
TEMPORARY_ERRORS = {KafkaError.UNKNOWN, KafkaError._MSG_TIMED_OUT}


class Checkout:
    """Keeps each order in an outbox until Kafka has it, so that a customer never waits long."""

    def __init__(self, bootstrap: str) -> None:
        self.outbox: dict[str, int] = {}
        self._producer = Producer({"bootstrap.servers": bootstrap, "delivery.timeout.ms": 1000})

    def place(self, order: str, amount: int) -> None:
        self.outbox[order] = amount
        self.send_outbox()

    def send_outbox(self) -> None:
        for order, amount in self.outbox.items():
            self._producer.produce("orders", key=order, value=str(amount), on_delivery=self._on_delivery)
        self._producer.flush()

    def _on_delivery(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            del self.outbox[(message.key() or b"").decode()]
        elif error.code() not in TEMPORARY_ERRORS:
            raise KafkaException(error)


class Billing:
    def __init__(self, bootstrap: str) -> None:
        self.charges: list[tuple[str, int]] = []
        self.expired = 0
        self.has_uncommitted = False
        self._next_offsets: dict[int | None, int] = {}
        settings = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
        self._consumer = Consumer({"bootstrap.servers": bootstrap, **settings})
        self._consumer.subscribe(["orders"], on_assign=self._on_assign)

    def step(self) -> None:
        message = self._consumer.poll(0.1)
        if message is not None and message.error() is None:
            self._charge(message)
            self.has_uncommitted = True
        if self.has_uncommitted:
            try:
                self._consumer.commit(asynchronous=False)
                self.has_uncommitted = False
            except KafkaException:
                pass  # The next step tries again, even if no other order comes.

    def close(self) -> None:
        self._consumer.close()

    def _on_assign(self, consumer: Consumer, partitions: list[TopicPartition]) -> None:
        self._next_offsets = {one.partition: max(one.offset, 0) for one in consumer.committed(partitions)}

    def _charge(self, message: Message) -> None:
        # librdkafka silently skips what retention has deleted, but somebody must bill those orders by hand.
        offset = message.offset() or 0
        self.expired += offset - self._next_offsets[message.partition()]
        self._next_offsets[message.partition()] = offset + 1
        charge = ((message.key() or b"").decode(), int(message.value() or 0))
        if charge not in self.charges:
            self.charges.append(charge)
