"""Writes an invoice for each order. A payment fails now and then; nack() rejects that order, to receive it again."""

import asyncio
import os
import random

from faststream import FastStream  # type: ignore[import-not-found]
from faststream.kafka import KafkaBroker  # type: ignore[import-not-found]
from faststream.kafka.annotations import KafkaMessage  # type: ignore[import-not-found]

broker = KafkaBroker(os.environ["KAFKA_BOOTSTRAP_SERVERS"], enable_idempotence=True)


@broker.subscriber("orders", group_id="billing", auto_commit=False, auto_offset_reset="earliest")  # type: ignore[untyped-decorator]
async def bill(message: KafkaMessage) -> None:
    if random.random() < 0.05:
        print(f"the payment for {message.raw_message.key} failed", flush=True)
        await message.nack()
    else:
        await broker.publish(message.body, "invoices", key=message.raw_message.key)


asyncio.run(FastStream(broker).run())
