"""Confluent's serializers, and judges for kaas's formats. `client.py COMMAND` maps a JSON list on stdin to one on stdout."""

import base64
import functools
import importlib.resources
import io
import json
import pathlib
import sys
import sysconfig
import tempfile

import fastavro
import fastavro.utils
import jsonschema
from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_tools import protoc


def text_of(data):
    return base64.b64encode(data).decode()


def compile_proto(schema, imports=()):
    """Returns protoc's descriptors, that of the schema last, or None."""
    return compile_files((("default", schema), *((one["name"], one["text"]) for one in imports)))


@functools.cache
def compile_files(files):
    with tempfile.TemporaryDirectory() as folder:
        for name, text in files:
            path = pathlib.Path(folder, name)
            path.parent.mkdir(exist_ok=True)
            path.write_text(text, "utf-8")
        roots = [folder, importlib.resources.files("grpc_tools") / "_proto", sysconfig.get_path("purelib")]
        if protoc.main(["", *[f"-I{root}" for root in roots], "--include_imports", f"-o{folder}/out", "default"]):
            return None
        return descriptor_pb2.FileDescriptorSet.FromString(pathlib.Path(folder, "out").read_bytes())


def message_class(schema, imports=(), name=None):
    """Returns the class of a message, by default of the last."""
    pool = descriptor_pool.DescriptorPool()
    for file in compile_proto(schema, imports).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name or f"{file.package}.{file.message_type[-1].name}".lstrip(".")))


def descriptors(schema, imports=()):
    files = compile_proto(schema, imports)
    return files and text_of(files.SerializeToString())


def contents_of(value):
    """Returns what a program sees, without the differences between compatible types."""
    if hasattr(value, "ListFields"):
        return [{field.number: contents_of(one) for field, one in value.ListFields()}]
    if hasattr(value, "items"):
        return {key: contents_of(one) for key, one in value.items()}
    if hasattr(value, "extend"):
        return [contents_of(one)[0] for one in value]
    return [value.encode() if isinstance(value, str) else value]


def protobuf_reads(reader, writer, values):
    """Returns whether the reader sees what was written, in all fields that it has."""
    read, written = message_class(reader), message_class(writer)
    for message in (json_format.ParseDict(value, written()) for value in values):
        sent = {number: one for number, one in contents_of(message)[0].items() if number in read.DESCRIPTOR.fields_by_number}
        if contents_of(read.FromString(message.SerializeToString())) != [sent]:
            return False
    return True


def json_counterexamples(pairs, values):
    """Returns for each pair the values that the writer accepts, and the reader does not."""
    accepts = lambda schema: jsonschema.validators.validator_for(schema, jsonschema.Draft7Validator)(schema).is_valid
    checks = [(accepts(reader), accepts(writer)) for reader, writer in pairs]
    return [[value for value in values if written(value) and not read(value)] for read, written in checks]


def avro_data(schema):
    data = io.BytesIO()
    fastavro.utils.random.seed(json.dumps(schema))
    fastavro.schemaless_writer(data, schema, fastavro.utils.generate_one(schema))
    return text_of(data.getvalue())


def write(url, topic, type, schema, imports, message, value, mode, bootstrap, **_):
    """See tests/clients/registry/serializers_test.ts. In the mode "header", produces the record with its GUID in a header."""
    registry = SchemaRegistryClient({"url": url})
    context = SerializationContext(topic, MessageField.VALUE, [])
    conf = {"auto.register.schemas": mode == "register", "use.latest.version": mode == "latest"}
    if mode == "header":
        conf["schema.id.serializer"] = header_schema_id_serializer
    if type == "PROTOBUF":
        kind = message_class(schema, imports, message)
        value = json_format.ParseDict(value, kind())
        serializer = ProtobufSerializer(kind, registry, conf)
    else:
        whole = Schema(schema, type, [SchemaReference(one["name"], one["name"], 1) for one in imports])
        serializer = (AvroSerializer if type == "AVRO" else JSONSerializer)(schema_registry_client=registry, schema_str=whole, conf=conf)
    try:
        data = serializer(value, context)
    except SchemaRegistryError as error:
        return {"error": error.error_code}
    if mode == "header":
        producer = Producer({"bootstrap.servers": bootstrap})
        producer.produce(topic, data, headers=context.headers)
        producer.flush()
    return {"data": text_of(data)}


def read(url, topic, type, schema, imports, message, data, **_):
    registry = SchemaRegistryClient({"url": url})
    arguments = base64.b64decode(data), SerializationContext(topic, MessageField.VALUE, [])
    if type == "PROTOBUF":
        return json_format.MessageToDict(ProtobufDeserializer(message_class(schema, imports, message), {}, registry)(*arguments))
    return (AvroDeserializer if type == "AVRO" else JSONDeserializer)(schema_registry_client=registry, schema_str=None)(*arguments)


json.dump([globals()[sys.argv[1]](**task) for task in json.load(sys.stdin)], sys.stdout)
