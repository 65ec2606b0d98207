"""The transaction loads with librdkafka: transactions per second, and the latency from commit to consumer."""

import queue
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from client import Failed
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from generators import RAMP_SECONDS

TOPIC = "transactions"
RECORDS, RECORD_BYTES = 10, 100
"""The contents of one transaction."""
PARTITIONS = 2
"""Per producer."""
PRODUCERS_MAX = 10
PERIOD_SECONDS = 0.02
"""The time between transactions while latency is measured."""
LATENCIES_MIN = 10
TIMEOUT_SECONDS = 60.0


class Writer:
    """A producer with its own transactional id and its own partitions."""

    def __init__(self, bootstrap: str, name: str, number: int = 0) -> None:
        self.producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": f"{name}-{number}", "linger.ms": 0, "log_level": 2})
        self.partitions = [PARTITIONS * number + each for each in range(PARTITIONS)]
        self.producer.init_transactions(TIMEOUT_SECONDS)
        # Otherwise librdkafka looks the topic up on a timer, up to a second into the first transaction.
        self.producer.list_topics(TOPIC, TIMEOUT_SECONDS)

    def commit(self) -> float:
        """Runs one transaction, and returns the time of the commit call."""
        self.producer.begin_transaction()
        for record in range(RECORDS):
            self.producer.produce(TOPIC, bytes(RECORD_BYTES), partition=self.partitions[record % PARTITIONS])
        called = time.monotonic()
        self.producer.commit_transaction(TIMEOUT_SECONDS)
        return called


def rate(bootstrap: str, producers: int, seconds: float) -> float:
    """Transactions per second of all producers together. Threads suffice, because librdkafka releases the GIL."""
    with ThreadPoolExecutor(producers) as threads:
        writers = list(threads.map(lambda number: Writer(bootstrap, "counted", number), range(producers)))
    begins = time.monotonic() + RAMP_SECONDS
    ends = begins + seconds
    counts = [0] * producers
    errors: list[KafkaException] = []

    def write(number: int) -> None:
        try:
            while True:
                writers[number].commit()
                now = time.monotonic()
                if ends <= now:
                    return
                counts[number] += begins <= now
        except KafkaException as error:
            errors.append(error)

    workers = [threading.Thread(target=write, args=[number], daemon=True) for number in range(producers)]
    for thread in workers:
        thread.start()
    for thread in workers:
        thread.join()
    if errors:
        raise Failed(f"transactional producer: {errors[0]}")
    return sum(counts) / seconds


def latencies(bootstrap: str, seconds: float) -> list[float]:
    """For each transaction, the milliseconds from the commit call until a read_committed consumer has all its records."""
    settings = {"bootstrap.servers": bootstrap, "group.id": "reader", "isolation.level": "read_committed", "enable.auto.commit": False}
    writer, reader = Writer(bootstrap, "timed"), Consumer(settings)
    places = [TopicPartition(TOPIC, partition) for partition in writer.partitions]
    for place in places:
        _, place.offset = reader.get_watermark_offsets(place, TIMEOUT_SECONDS)
    reader.assign(places)
    arrivals: queue.Queue[float | str] = queue.Queue()
    is_over = threading.Event()

    def read() -> None:
        found = 0
        while not is_over.is_set():
            for message in reader.consume(RECORDS - found, 0.5):
                if (error := message.error()) is not None:
                    return arrivals.put(str(error))
                found += 1
            if found == RECORDS:
                arrivals.put(time.monotonic())
                found = 0

    thread = threading.Thread(target=read)
    thread.start()
    measured: list[float] = []
    try:
        begins = time.monotonic() + RAMP_SECONDS
        while (due := time.monotonic() + PERIOD_SECONDS) < begins + seconds or len(measured) < LATENCIES_MIN:
            called = writer.commit()
            arrived = arrivals.get(timeout=TIMEOUT_SECONDS)
            if isinstance(arrived, str):
                raise Failed(f"consumer: {arrived}")
            if begins <= called:
                measured.append(1000 * (arrived - called))
            time.sleep(max(0.0, due - time.monotonic()))
    except KafkaException as error:
        raise Failed(f"transactional producer: {error}") from error
    except queue.Empty:
        raise Failed(f"the consumer did not receive all records within {TIMEOUT_SECONDS:g} s of their commit") from None
    finally:
        is_over.set()
        thread.join()
        reader.close()
    return measured
