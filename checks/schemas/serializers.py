"""Confluent's Python serializers. `run` describes the arguments and the lines."""

import os
import sys
from pathlib import Path
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from order_pb2 import Order

registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})


def schema(kind: str, extension: str, money: str) -> Schema:
    registry.register_schema(money, Schema.from_dict({"schemaType": kind, "schema": Path(f"money.{extension}").read_text()}))
    references = [{"name": money, "subject": money, "version": 1}]
    return Schema.from_dict({"schemaType": kind, "schema": Path(f"order.{extension}").read_text(), "references": references})


def write() -> None:
    serializers: dict[str, Any] = {
        "avro": AvroSerializer(registry, schema("AVRO", "avsc", "shop.Money")),
        "protobuf": ProtobufSerializer(Order, registry),
        "json": JSONSerializer(schema("JSON", "json", "money.json"), registry),
    }
    for kind, serialize in serializers.items():
        topic = f"python-{kind}"
        order = {"id": topic, "price": {"cents": 5}}
        value = Order(**order) if kind == "protobuf" else order
        print(topic, serialize(value, SerializationContext(topic, MessageField.VALUE)).hex())


def deserializers() -> dict[str, Any]:
    return {
        "avro": AvroDeserializer(registry),
        "protobuf": ProtobufDeserializer(Order, schema_registry_client=registry),
        "json": JSONDeserializer(None, schema_registry_client=registry),
    }


def read() -> None:
    for topic, value in map(str.split, sys.stdin):
        kind = topic.split("-")[1]
        order = deserializers()[kind](bytes.fromhex(value), SerializationContext(topic, MessageField.VALUE))
        print(*((order.id, order.price.cents) if kind == "protobuf" else (order["id"], order["price"]["cents"])))


if __name__ == "__main__":
    {"write": write, "read": read}[sys.argv[1]]()
