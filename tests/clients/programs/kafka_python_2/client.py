"""Prints the records of a topic with kafka-python 2.0, until it is killed. Arguments: the broker, and the topic."""

import sys

# This release loads its own copy of six in a way that Python 3.12 has removed.
import six

sys.modules["kafka.vendor.six.moves"] = six.moves

from kafka import KafkaConsumer

for record in KafkaConsumer(sys.argv[2], bootstrap_servers=sys.argv[1], auto_offset_reset="earliest"):
    print(record.partition, record.offset, flush=True)
