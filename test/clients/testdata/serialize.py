"""Prints records from confluent-kafka's serializers as JSON lines. The argument is the registry's URL."""

import base64
import datetime
import decimal
import json
import sys

from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2

registry = SchemaRegistryClient({"url": sys.argv[1]})


def with_card(kind, name, card, payment):
    registry.register_schema(name, Schema(json.dumps(card), kind))
    return Schema(json.dumps(payment), kind, [SchemaReference(name, name, 1)])


def avro(conf):
    card = {"type": "record", "name": "bank.Card", "fields": [{"name": "number", "type": "string"}]}
    fields = {
        "id": "long",
        "amount": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
        "at": {"type": "long", "logicalType": "timestamp-millis"},
        "card": ["null", "bank.Card"],
    }
    payment = {"type": "record", "name": "shop.Payment", "fields": [{"name": k, "type": v} for k, v in fields.items()]}
    at = datetime.datetime(2026, 1, 2, tzinfo=datetime.UTC)
    value = {"id": 2**53 + 1, "amount": decimal.Decimal("-12.50"), "at": at, "card": {"number": "4242"}}
    return AvroSerializer(registry, with_card("AVRO", "bank.Card", card, payment), conf=conf), value


def json_schema(conf):
    card = {"type": "object", "properties": {"number": {"type": "string"}}}
    payment = {"title": "Payment", "type": "object", "properties": {"card": {"$ref": "card.json"}}}
    value = {"id": 2**53 + 1, "card": {"number": "4242"}}
    return JSONSerializer(with_card("JSON", "card.json", card, payment), registry, conf=conf), value


def protobuf(conf):
    field = descriptor_pb2.FieldDescriptorProto
    card = descriptor_pb2.FileDescriptorProto(name="card.proto", package="bank", syntax="proto3")
    card.message_type.add(name="Card").field.add(name="number", number=1, type=field.TYPE_STRING)
    shop = descriptor_pb2.FileDescriptorProto(name="shop.proto", package="shop", syntax="proto3")
    shop.dependency.extend(["card.proto", "google/protobuf/timestamp.proto"])
    shop.message_type.add(name="Other")
    payment = shop.message_type.add(name="Order").nested_type.add(name="Payment")
    payment.field.add(name="id", number=1, type=field.TYPE_INT64)
    payment.field.add(name="card", number=2, type=field.TYPE_MESSAGE, type_name=".bank.Card")
    payment.field.add(name="paid_at", number=3, type=field.TYPE_MESSAGE, type_name=".google.protobuf.Timestamp")
    entry = payment.nested_type.add(name="LineItemsEntry", options={"map_entry": True})
    entry.field.add(name="key", number=1, type=field.TYPE_STRING)
    entry.field.add(name="value", number=2, type=field.TYPE_INT32)
    items = payment.field.add(name="line_items", number=4, label=field.LABEL_REPEATED, type=field.TYPE_MESSAGE)
    items.type_name = ".shop.Order.Payment.LineItemsEntry"
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    pool.Add(card)
    pool.Add(shop)
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order.Payment"))
    value = message(id=2**53 + 1, card={"number": "4242"}, paid_at={"seconds": 60}, line_items={"a": 2})
    return ProtobufSerializer(message, registry, conf), value


for name, build in {"avro": avro, "json": json_schema, "protobuf": protobuf}.items():
    for framing in ({}, {"schema.id.serializer": header_schema_id_serializer}):
        # The default strategy of newer versions asks for associations, which only Confluent's registry has.
        serializer, value = build({"subject.name.strategy": lambda ctx, _: ctx.topic, **framing})
        context = SerializationContext(name, MessageField.VALUE, [])
        data = serializer(value, context)
        headers = [{"Key": key.encode(), "Value": header} for key, header in context.headers]
        record = {"Topic": name, "Value": data, "Headers": headers}
        print(json.dumps(record, default=lambda raw: base64.b64encode(raw).decode()))
