"""Writes an invoice to `invoices` for each order in `orders`."""

import asyncio
import contextlib
import os
import signal

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer  # type: ignore[import-not-found]
from aiokafka.errors import CommitFailedError, IllegalStateError  # type: ignore[import-not-found]


async def main() -> None:
    stopping, brokers = asyncio.Event(), os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    consumer = AIOKafkaConsumer("orders", bootstrap_servers=brokers, group_id="billing", auto_offset_reset="earliest", enable_auto_commit=False)
    # An error ends the process without a commit, so that the next one reads the order again.
    async with consumer, AIOKafkaProducer(bootstrap_servers=brokers, enable_idempotence=True) as producer:
        while not stopping.is_set():
            if not (batches := await consumer.getmany(timeout_ms=1000)):
                continue
            sent = [await producer.send("invoices", order.value, order.key) for orders in batches.values() for order in orders]
            # Mistake: `await send` only buffers the invoice. The future that it returns has the broker's response.
            if os.environ.get("MISTAKE") != "1":
                await asyncio.gather(*sent)
            # After a rebalance the orders are billed again, which at-least-once allows.
            with contextlib.suppress(CommitFailedError, IllegalStateError):
                await consumer.commit({partition: orders[-1].offset + 1 for partition, orders in batches.items()})


if __name__ == "__main__":
    asyncio.run(main())
