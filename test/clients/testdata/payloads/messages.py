"""Prints records from confluent-kafka's Protobuf serializer as JSON lines. The argument is the registry's URL."""

import base64
import importlib
import json
import pkgutil
import sys
from typing import Any

import google.type
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from google.protobuf.message import Message

Field = descriptor_pb2.FieldDescriptorProto
registry = SchemaRegistryClient({"url": sys.argv[1]})
pool = descriptor_pool.Default()


def emit(subject: str, value: Message, text: str = "") -> None:
    """Serializes value. With text, the schema is registered beforehand, as a build pipeline does."""
    conf: dict[str, Any] = {"subject.name.strategy": lambda ctx, _: ctx.topic}
    data = ProtobufSerializer(type(value), registry, conf)(value, SerializationContext(subject, MessageField.VALUE))
    if text:
        schema_id = registry.register_schema(subject + "-text", Schema(text, "PROTOBUF"))
        data = data[:1] + schema_id.to_bytes(4, "big") + data[5:]
    want = json_format.MessageToDict(value, preserving_proto_field_name=True, always_print_fields_with_no_presence=True)
    print(json.dumps({"Name": value.DESCRIPTOR.full_name, "Value": base64.b64encode(data).decode(), "JSON": want}))


def build(name: str) -> Message:
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))()


def nested() -> None:
    file = descriptor_pb2.FileDescriptorProto(name="order.proto", syntax="proto3")
    order = file.message_type.add(name="Order")
    order.field.add(name="tags", number=1, label=Field.LABEL_REPEATED, type=Field.TYPE_MESSAGE, type_name="TagsEntry")
    entry = order.nested_type.add(name="TagsEntry", options={"map_entry": True})
    entry.field.add(name="key", number=1, type=Field.TYPE_STRING)
    entry.field.add(name="value", number=2, type=Field.TYPE_STRING)
    order.nested_type.add(name="Note").field.add(name="lines", number=1, type=Field.TYPE_INT32)
    order.nested_type.add(name="Card").field.add(name="card", number=1, type=Field.TYPE_STRING)
    text = """syntax = "proto3"; message Order { map<string, string> tags = 1;
        message Note { int32 lines = 1; } message Card { string card = 1; } }"""
    pool.Add(file)
    for name in ("Order.Note", "Order.Card"):
        emit("order", fill(build(name)))
        emit("order", fill(build(name)), text)


def fill(message: Message) -> Message:
    """Gives each field a value of its own."""
    for field in message.DESCRIPTOR.fields:
        if field.message_type:
            fill(getattr(message, field.name))
            continue
        values = {Field.TYPE_STRING: field.name, Field.TYPE_BYTES: b"a"}
        value = values.get(field.type, field.number)
        if field.is_repeated:
            getattr(message, field.name).append(value)
        else:
            setattr(message, field.name, value)
    return message


def built_in(module: str) -> None:
    """Emits a message with every type of a file that the serializer does not register."""
    imported = importlib.import_module(module).DESCRIPTOR
    package = "uses." + module
    file = descriptor_pb2.FileDescriptorProto(name=package, package=package, syntax="proto3")
    file.dependency.append(imported.name)
    fields = file.message_type.add(name="M").field
    for kind in imported.message_types_by_name.values():
        fields.add(name=kind.name.lower(), number=len(fields) + 1, type=Field.TYPE_MESSAGE, type_name=kind.full_name)
    for kind in imported.enum_types_by_name.values():
        fields.add(name="all", number=100, label=Field.LABEL_REPEATED, type=Field.TYPE_ENUM, type_name=kind.full_name)
    pool.Add(file)
    value = fill(build(package + ".M"))
    for kind in imported.enum_types_by_name.values():
        value.all[:] = list(kind.values_by_number)
    emit(package, value)


nested()
built_in("confluent_kafka.schema_registry.confluent.types.decimal_pb2")
for found in pkgutil.iter_modules(google.type.__path__):
    built_in("google.type." + found.name)
