"""Copies `orders` to `invoices` with aiokafka. An exception ends the process without a commit.

Its transactions carry no group generation, so with one transactional id only one copy may run.
"""

import asyncio
import os
from contextlib import suppress

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener  # type: ignore[import-not-found]
from aiokafka.errors import CommitFailedError, IllegalStateError  # type: ignore[import-not-found]

EXACTLY_ONCE, BROKERS = os.environ["GUARANTEE"] == "exactly-once", os.environ["KAFKA_BOOTSTRAP_SERVERS"]
in_transaction = asyncio.Lock()


class AwaitsTransaction(ConsumerRebalanceListener):  # type: ignore[misc]
    """aiokafka rebalances in the background, and would read offsets that a transaction is about to change."""

    async def on_partitions_revoked(self, revoked: object) -> None:
        async with in_transaction:
            pass

    async def on_partitions_assigned(self, assigned: object) -> None:
        pass


async def main() -> None:
    producer = AIOKafkaProducer(bootstrap_servers=BROKERS, enable_idempotence=True, transactional_id="billing" if EXACTLY_ONCE else None)
    settings = {"auto_offset_reset": "earliest", "isolation_level": "read_committed", "session_timeout_ms": 6000, "heartbeat_interval_ms": 2000}
    async with producer, AIOKafkaConsumer(bootstrap_servers=BROKERS, group_id="billing", enable_auto_commit=False, **settings) as consumer:
        consumer.subscribe(["orders"], listener=AwaitsTransaction())
        while True:
            if not (batches := await consumer.getmany(timeout_ms=1000)):
                continue
            offsets = {partition: orders[-1].offset + 1 for partition, orders in batches.items()}
            sends = [producer.send_and_wait("invoices", order.value, order.key) for orders in batches.values() for order in orders]
            if EXACTLY_ONCE:
                async with in_transaction, producer.transaction():
                    await asyncio.gather(*sends)
                    await producer.send_offsets_to_transaction(offsets, "billing")
            else:
                await asyncio.gather(*sends)
                with suppress(CommitFailedError, IllegalStateError):
                    await consumer.commit(offsets)


asyncio.run(main())
