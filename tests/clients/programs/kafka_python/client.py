"""Drives kafka-python: the commands logIn, and produce and consume of one record."""

import json
import sys

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.net.sasl.oauth import AbstractTokenProvider

login = {"bootstrap": sys.argv[1]}


class GivenToken(AbstractTokenProvider):
    def token(self):
        return login["password"]


def settings():
    return {
        "bootstrap_servers": login["bootstrap"],
        "security_protocol": ("SASL_" if "mechanism" in login else "") + ("SSL" if "ca" in login else "PLAINTEXT"),
        "ssl_cafile": login.get("ca"),
        "ssl_certfile": login.get("cert"),
        "ssl_keyfile": login.get("key"),
        "sasl_mechanism": login.get("mechanism"),
        "sasl_plain_username": login.get("user"),
        "sasl_plain_password": login.get("password"),
        "sasl_oauth_token_provider": GivenToken(),
    }


def produce(request):
    producer = KafkaProducer(**settings())
    key, size = f"{request['generate']['prefix']}-0".encode(), request["generate"]["valueBytes"]
    sent = producer.send(request["topic"], key=key, value=key.ljust(size), partition=0).get(60)
    producer.close()
    return {"acked": [[0, sent.offset]]}


def consume(request):
    consumer = KafkaConsumer(consumer_timeout_ms=60_000, **settings())
    partition = TopicPartition(request["topic"], 0)
    consumer.assign([partition])
    consumer.seek(partition, request["from"])
    record = next(consumer)
    consumer.close()
    return {"records": [[record.offset, record.key.decode()]]}


for request in map(json.loads, sys.stdin):
    login = request.get("login", login)
    result = {"logIn": lambda _: {}, "produce": produce, "consume": consume}[request["op"]](request)
    print(json.dumps({"id": request["id"], "result": result}), flush=True)
