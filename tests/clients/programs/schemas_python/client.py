"""Confluent's serializers, and judges for kaas's formats. `client.py COMMAND` maps a JSON list on stdin to one on stdout."""

import base64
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
    with tempfile.TemporaryDirectory() as folder:
        for name, text in [("default", schema)] + [(one["name"], one["text"]) for one in imports]:
            path = pathlib.Path(folder, name)
            path.parent.mkdir(exist_ok=True)
            path.write_text(text, "utf-8")
        roots = [folder, importlib.resources.files("grpc_tools") / "_proto", sysconfig.get_path("purelib")]
        if protoc.main(["", *[f"-I{root}" for root in roots], "--include_imports", f"-o{folder}/out", "default"]):
            return None
        return descriptor_pb2.FileDescriptorSet.FromString(pathlib.Path(folder, "out").read_bytes())


def message_class(schema, imports=()):
    """Returns the class of the last message."""
    pool = descriptor_pool.DescriptorPool()
    for file in compile_proto(schema, imports).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindFileByName("default").message_types_by_name[file.message_type[-1].name])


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


def serialize(url, topic, type, schema, imports, value, foreign, bootstrap, **_):
    """See tests/clients/registry/serializers_test.ts. Also produces a record that has its GUID in a header."""
    registry = lambda: SchemaRegistryClient({"url": url})
    context = SerializationContext(topic, MessageField.VALUE, [])
    try:
        if type == "PROTOBUF":
            message = message_class(schema, imports)
            value = json_format.ParseDict(value, message())
            serializer = lambda conf: ProtobufSerializer(message, registry(), conf)
            read = lambda data: json_format.MessageToDict(ProtobufDeserializer(message, {}, registry())(data, context))
        else:
            for one in imports:
                registry().register_schema(one["name"], Schema(one["text"], type))
            whole = Schema(schema, type, [SchemaReference(one["name"], one["name"], 1) for one in imports])
            writer, reader = (AvroSerializer, AvroDeserializer) if type == "AVRO" else (JSONSerializer, JSONDeserializer)
            serializer = lambda conf: writer(schema_registry_client=registry(), schema_str=whole, conf=conf)
            read = lambda data: reader(schema_registry_client=registry(), schema_str=None)(data, context)
        data = serializer({})(value, context)
    except SchemaRegistryError as error:
        return {"error": error.error_code}
    assert serializer({"auto.register.schemas": False})(value, context) == data
    assert serializer({"auto.register.schemas": False, "use.latest.version": True})(value, context) == data
    result = {"data": text_of(data), "read": [read(data), read(base64.b64decode(foreign))]}
    bare = serializer({"schema.id.serializer": header_schema_id_serializer})(value, context)
    assert read(bare) == result["read"][0]
    producer = Producer({"bootstrap.servers": bootstrap})
    producer.produce(topic, bare, headers=context.headers)
    producer.flush()
    return result


json.dump([globals()[sys.argv[1]](**task) for task in json.load(sys.stdin)], sys.stdout)
