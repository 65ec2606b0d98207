"""Writes an invoice to `invoices` for each order in `orders`. Both are Protobuf with a schema in the registry."""

import os

from confluent_kafka import Message, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from kafka_loop import CLUSTER, MISTAKE, consume, send
from shop_pb2 import Invoice, Order

ORDERS = SerializationContext("orders", MessageField.VALUE)
INVOICES = SerializationContext("invoices", MessageField.VALUE)


def main() -> None:
    registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})
    decode = ProtobufDeserializer(Order, schema_registry_client=registry)
    encode = ProtobufSerializer(Invoice, registry)
    # Mistake: with acks=1 the leader acknowledges an invoice that no follower has, and the next leader may lack it.
    producer = Producer({**CLUSTER, "acks": "1" if MISTAKE else "all"})

    def bill(message: Message) -> None:
        order = decode(message.value(), ORDERS)
        send(producer, "invoices", message.key(), encode(Invoice(order=order.id, cents=100 * order.number), INVOICES))

    consume("orders", {"group.id": "billing", "auto.offset.reset": "earliest"}, bill)


if __name__ == "__main__":
    main()
