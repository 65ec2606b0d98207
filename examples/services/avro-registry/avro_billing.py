"""Writes an invoice to `invoices` for each order in `orders`. Both are Avro with a schema in the registry."""

import os
from pathlib import Path

from confluent_kafka import Message, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from kafka_loop import CLUSTER, MISTAKE, consume, send


def main() -> None:
    registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})
    deserialize = AvroDeserializer(registry)
    serialize = AvroSerializer(registry, Path("../schemas/invoice.avsc").read_text())
    producer = Producer({**CLUSTER, "enable.idempotence": True})

    def bill(message: Message) -> None:
        order = deserialize(message.value(), SerializationContext("orders", MessageField.VALUE))
        invoice = {"order": order["id"], "cents": 100 * order["number"]}
        send(producer, "invoices", message.key(), serialize(invoice, SerializationContext("invoices", MessageField.VALUE)))

    # Mistake: with `latest`, the default, a process that ends before the group's first commit leaves no position. The next one
    # starts at the end of the topic.
    consume("orders", {"group.id": "billing", "auto.offset.reset": "latest" if MISTAKE else "earliest"}, bill)


if __name__ == "__main__":
    main()
