"""Reads orders in the format of its first argument, and writes invoices as Avro. `--plain` writes a few as JSON."""

import json
import os
import sys
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from serializers import deserializers, registry

INVOICE = {"type": "record", "name": "Invoice", "fields": [{"name": "order", "type": "string"}]}

config: dict[str, Any] = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
group = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer, producer = Consumer(config | group), Producer(config | {"enable.idempotence": True})
deserialize, serialize = deserializers()[sys.argv[1]], AvroSerializer(registry, json.dumps(INVOICE))
errors: list[object] = []
consumer.subscribe(["orders"])
while True:
    message = consumer.poll(1)
    if message is None or message.error():
        continue
    order = deserialize(message.value(), SerializationContext("orders", MessageField.VALUE))
    invoice = {"order": order.id if sys.argv[1] == "protobuf" else order["id"]}
    value = serialize(invoice, SerializationContext("invoices", MessageField.VALUE))
    if "--plain" in sys.argv and message.offset() == 5:
        value = json.dumps(invoice).encode()
    producer.produce("invoices", value, on_delivery=lambda error, _: errors.extend([error] if error else []))
    if producer.flush() or errors:
        sys.exit(f"the invoice was not written: {errors}")
    consumer.commit(message=message, asynchronous=False)
