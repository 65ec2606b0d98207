"""The application: `follow_plan.py PLAN LOG`. For each order it runs the steps of the plan, and writes an invoice unless one fails."""

import itertools
import json
import math
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path
from typing import TextIO

from confluent_kafka import Consumer, KafkaException, Message, Producer
from parts import PARTS
from plan import RECORDS, Measurement, Mistake, Plan, Step

SHORT_POLL_INTERVAL = {"max.poll.interval.ms": 3000, "session.timeout.ms": 3000, "heartbeat.interval.ms": 500}
OVERRUN_SECONDS = 7
DEADLINE_MARGIN = 8


def measure(step: Step, record: int) -> Measurement:
    timed_out, error = False, ""
    started, cpu_started = time.monotonic(), time.thread_time()
    try:
        PARTS[step.part].run(step)
    except TimeoutError:
        timed_out = True
    except (AssertionError, OSError) as failure:
        error = str(failure) or repr(failure)
    return Measurement(record, step.part, time.monotonic() - started, time.thread_time() - cpu_started, timed_out, error)


def process(plan: Plan, record: int, log: TextIO) -> bool:
    """Returns whether the order gets an invoice."""
    measurements = []
    with ThreadPoolExecutor(1) as worker:
        for step in plan.steps:
            measurements.append(worker.submit(measure, step, record).result() if step.in_thread else measure(step, record))
            print(json.dumps(asdict(measurements[-1])), file=log, flush=True)
    last = plan.steps[-1]
    match plan.mistake:
        case Mistake.SHORT_DEADLINE if measurements[-1].seconds > last.seconds / DEADLINE_MARGIN:
            return False
        case Mistake.OVERRUN if record == RECORDS:
            for _ in range(math.ceil(OVERRUN_SECONDS / last.seconds)):
                measure(last, record)
        case Mistake.HANG if record == RECORDS:
            threading.Event().wait()
    return not any(one.timed_out or one.error for one in measurements)


def next_order(consumer: Consumer) -> Message:
    while True:
        if (message := consumer.poll(1)) is not None:
            if not message.error():
                return message
            print(message.error(), file=sys.stderr)


def main(plan: Plan, log: TextIO) -> None:
    for step in plan.steps:
        PARTS[step.part].prepare()
    cluster = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    limits = SHORT_POLL_INTERVAL if plan.mistake is Mistake.OVERRUN else {}
    consumer = Consumer({**cluster, **limits, "group.id": "generated", "auto.offset.reset": "earliest", "enable.auto.commit": False})
    producer = Producer({**cluster, "enable.idempotence": True})
    producer.list_topics("invoices")
    consumer.subscribe(["orders"])
    for record in itertools.count(1):
        order = next_order(consumer)
        # An order that is delivered again needs no more measurements.
        if record > RECORDS or process(plan, record, log):
            producer.produce("invoices", order.value(), order.key())
            producer.flush()
        try:
            consumer.commit(asynchronous=False)
        except KafkaException as error:
            print(error, file=sys.stderr)


if __name__ == "__main__":
    # `trial` adds a run in real time to a stall in simulated time. Its durations are not simulated ones.
    is_extra = Path(os.environ["TRIAL_STATE_DIR"]).parent.name.startswith("real-")
    with open(os.devnull if is_extra else sys.argv[2], "a") as file:
        main(Plan.read(Path(sys.argv[1])), file)
