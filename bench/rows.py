"""What is compared: the rows of the result tables, and the pairs of systems."""

import enum
import re
from collections.abc import Sequence
from dataclasses import dataclass

RECORD_BYTES = 1024
KIB, MIB = 1 << 10, 1 << 20
IN_FLIGHT = 5
"""Requests per connection and batches per partition that an idempotent producer keeps in flight."""
REQUEST_BYTES_MAX = MIB

TRIAL, TRIAL_OS, KAFKA_SYNCED, KAFKA = "trial", "trial-os", "kafka-synced", "kafka"
SYSTEMS = {KAFKA_SYNCED: "Kafka, synced", TRIAL: "Trial, default", KAFKA: "Kafka, default", TRIAL_OS: "Trial, flush.policy = os"}
SYNCING = (TRIAL, KAFKA_SYNCED)


@dataclass(frozen=True)
class Pair:
    title: str
    trial: str
    kafka: str

    @property
    def short_title(self) -> str:
        return self.title.partition(":")[0]


SYNCED = Pair("Both synced", TRIAL, KAFKA_SYNCED)
UNSYNCED = Pair("Neither synced", TRIAL_OS, KAFKA)
DEFAULTS = Pair("Defaults: Trial syncs, and Kafka does not", TRIAL, KAFKA)
PAIRS = (DEFAULTS, SYNCED, UNSYNCED)


class Kind(enum.Enum):
    PRODUCE = enum.auto()
    READ_DISK = enum.auto()
    READ_CACHE = enum.auto()
    LATENCY = enum.auto()
    TRANSACTIONS = enum.auto()
    COMMIT_LATENCY = enum.auto()
    MEMORY = enum.auto()


UNITS = {
    Kind.PRODUCE: "MB/s",
    Kind.READ_DISK: "MB/s",
    Kind.READ_CACHE: "MB/s",
    Kind.LATENCY: "ms",
    Kind.TRANSACTIONS: "1/s",
    Kind.COMMIT_LATENCY: "ms",
    Kind.MEMORY: "MB",
}
BROKER_BENCH, JAVA, LIBRDKAFKA = "broker bench", "java", "librdkafka"


@dataclass(frozen=True)
class Row:
    name: str
    label: str
    kind: Kind = Kind.PRODUCE
    client: str = BROKER_BENCH
    partitions: int = 1
    batch_bytes: int = 16 * KIB
    producers: int = 1
    consumers: int = 1
    """Each reads the whole topic."""
    has_catch_up: bool = False
    """During a latency row, another consumer reads a backlog from disk, again and again."""
    rate: int | None = None
    """Records per second of a latency row. None: half of Kafka's peak."""
    seconds: int | None = None
    """The length of a load that counts as a whole. None: the run's window, after a ramp-up."""
    records: int | None = None
    """The size of a burst, which replaces the window."""
    topic_configs: tuple[str, ...] = ()

    @property
    def unit(self) -> str:
        return UNITS[self.kind]

    @property
    def is_more_better(self) -> bool:
        return self.unit in ("MB/s", "1/s")

    @property
    def bytes_in_flight(self) -> int:
        """The most that the producers can have unacknowledged, and so the most that one sync can cover."""
        # librdkafka sends one partition's batch per request.
        batches = 1 if self.client == LIBRDKAFKA else self.partitions // self.producers
        return self.producers * IN_FLIGHT * min(batches * self.batch_bytes, REQUEST_BYTES_MAX)


def counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


def produce_row(partitions: int) -> Row:
    return Row(f"p{partitions}", counted(partitions, "partition"), partitions=partitions)


PEAK = produce_row(1)
"""Kafka's throughput in this row is its peak for `HALF_PEAK`."""
HALF_PEAK = Row("latency-half", "end-to-end p99 at half of Kafka's peak", Kind.LATENCY, JAVA)
MEMORY = Row("memory", "peak memory with 10,000 partitions", Kind.MEMORY, partitions=10_000)
RETENTION = (f"segment.bytes={128 * MIB}", f"retention.bytes={256 * MIB}")
ROWS = (
    PEAK,
    produce_row(100),
    produce_row(1000),
    Row("big-batches", "1 partition, 1 MiB batches", batch_bytes=MIB),
    Row("producers-32", "32 producers, 32 partitions", partitions=32, producers=32),
    Row("burst", "10 partitions, a burst of 50 MB", partitions=10, records=48_828),
    Row("retention", "10 partitions, one minute under retention", partitions=10, seconds=60, topic_configs=RETENTION),
    Row("java-p1", "kafka-producer-perf-test, 1 partition", client=JAVA),
    Row("java-p100", "kafka-producer-perf-test, 100 partitions", client=JAVA, partitions=100),
    Row("rdkafka-p1", "rdkafka_performance, 1 partition", client=LIBRDKAFKA),
    Row("rdkafka-p100", "rdkafka_performance, 100 partitions", client=LIBRDKAFKA, partitions=100),
    Row("read-disk", "catch-up read from disk", Kind.READ_DISK),
    Row("read-cache", "catch-up read from the page cache", Kind.READ_CACHE),
    Row("read-p100", "catch-up read of 100 partitions from disk", Kind.READ_DISK, partitions=100),
    Row("read-consumers-10", "catch-up read by 10 consumers from the page cache", Kind.READ_CACHE, consumers=10),
    Row("txn-rdkafka-1", "transactions, 1 librdkafka producer", Kind.TRANSACTIONS, LIBRDKAFKA),
    Row("txn-rdkafka-10", "transactions, 10 librdkafka producers", Kind.TRANSACTIONS, LIBRDKAFKA, producers=10),
    Row("txn-java-1", "transactions, 1 Java producer", Kind.TRANSACTIONS, JAVA),
    Row("txn-java-10", "transactions, 10 Java producers", Kind.TRANSACTIONS, JAVA, producers=10),
    Row("txn-latency", "commit-to-consumer p99", Kind.COMMIT_LATENCY, LIBRDKAFKA),
    Row("latency-1000", "end-to-end p99 at 1,000 records/s", Kind.LATENCY, JAVA, rate=1000),
    Row("latency-catch-up", "end-to-end p99 at 1,000 records/s, beside a catch-up read", Kind.LATENCY, JAVA, rate=1000, has_catch_up=True),
    Row("latency-10000", "end-to-end p99 at 10,000 records/s", Kind.LATENCY, JAVA, rate=10_000),
    HALF_PEAK,
    MEMORY,
)
BY_NAME = {row.name: row for row in ROWS}

GROUPS = {
    "generators": ["p1", "p100", "java-p1", "java-p100", "rdkafka-p1", "rdkafka-p100"],
    "reads": [name for name in BY_NAME if name.startswith("read-")],
    "transactions": [name for name in BY_NAME if name.startswith("txn-")],
    "latency": [name for name in BY_NAME if name.startswith("latency-")],
}
OPTIONAL = ("java-p1", "rdkafka-p100", "txn-rdkafka-10", "txn-java-1", "txn-latency", "latency-10000")
"""Rows that only --only selects, which keeps a full run at about an hour."""
REPLICATED = ("p1", "p100", "txn-rdkafka-1")
"""The default rows for more than one node."""
OVER_TLS = ("p1", "p100", "read-cache")


def named(name: str) -> Row:
    """A row of `ROWS`, or `pN` for N partitions. Raises KeyError for any other name."""
    return produce_row(int(name[1:])) if re.fullmatch(r"p[1-9][0-9]*", name) else BY_NAME[name]


def in_order(names: Sequence[str]) -> list[Row]:
    """Each row once, in the order of the tables."""

    def place(row: Row) -> tuple[int, int]:
        return (0, row.partitions) if row == produce_row(row.partitions) else (1, ROWS.index(row))

    return sorted({named(name) for name in names}, key=place)


def select(nodes: int, only: Sequence[str], partitions: Sequence[int]) -> list[Row]:
    """The rows for one cluster size. `only` has names of rows and groups; `partitions` replaces the plain produce rows."""
    defaults = [name for name in BY_NAME if name not in OPTIONAL] if nodes == 1 else list(REPLICATED)
    rows = in_order([name for word in only for name in GROUPS.get(word, [word])] or defaults)
    if partitions:
        rows = in_order([f"p{count}" for count in partitions] + [row.name for row in rows if row != produce_row(row.partitions)])
    return [row for row in rows if nodes == 1 or row != MEMORY]
