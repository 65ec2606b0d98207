"""The application of test_application.py: `service.py INPUT OUTPUT MODE` writes one record for each that it reads.

The mode `copy` copies them, `total` sums the field `amount` by key, and `uncommitted` also copies aborted records. `latest` copies them, and
starts at the end of a partition without an offset. `batch` exits after its first commit, and `acks` writes with acks=1.
"""

import json
import os
import signal
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer

source, target, mode = sys.argv[1:]
settings = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
if files := os.environ.get("TRIAL_CLIENT_FILES"):
    settings |= dict(line.split("=", 1) for line in Path(files, "alice-librdkafka.conf").read_text().splitlines())
isolation = "read_uncommitted" if mode == "uncommitted" else "read_committed"
group = {"group.id": target, "auto.offset.reset": "earliest", "enable.auto.commit": False, "session.timeout.ms": 6000, "isolation.level": isolation}
group |= {"auto.offset.reset": "latest"} if mode == "latest" else {}
consumer, producer = Consumer(settings | group), Producer(settings | ({"acks": 1} if mode == "acks" else {"enable.idempotence": True}))
state, stop = Path(os.environ["TRIAL_STATE_DIR"]), []
totals = json.loads((state / "totals").read_text()) if (state / "totals").exists() else {}
signal.signal(signal.SIGTERM, lambda *_: stop.append(True))
consumer.subscribe([source])
while not stop:
    if records := [record for record in consumer.consume(100, 0.2) if not record.error()]:
        for record in records:
            value = record.value()
            if mode == "total":
                key = record.key().decode()
                totals[key] = totals.get(key, 0) + json.loads(value)["amount"]
                value = json.dumps({"total": totals[key], "at": time.time()})
            producer.produce(target, value, record.key(), headers=record.headers())
        producer.flush()
        if totals:
            (state / "totals").write_text(json.dumps(totals))
        consumer.commit(asynchronous=False)
        if mode == "batch":
            break
consumer.close()
time.sleep(0.5)
with (state / "stopped").open("a") as file:
    print(target, file=file)
