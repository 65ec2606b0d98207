"""An idempotent producer that leaves retries to the client."""

import asyncio
import os
import signal
import uuid

from aiokafka import AIOKafkaProducer  # type: ignore[import-not-found]


async def main() -> None:
    stopping = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
    async with AIOKafkaProducer(bootstrap_servers=os.environ["KAFKA_BOOTSTRAP_SERVERS"], enable_idempotence=True) as producer:
        while not stopping.is_set():
            await producer.send("orders", b"placed", key=uuid.uuid4().hex.encode())
            await asyncio.sleep(0.05)


asyncio.run(main())
