"""A share consumer with librdkafka, in the group `workers` of the topic `jobs`.

print     prints each job, and then accepts it
copy      writes each job to `results`, and accepts it once that is acknowledged
hasty     accepts first and writes later, which loses jobs in a crash
"""

import os
import sys
import time

from confluent_kafka import AcknowledgeType, KafkaException, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "reconnect.backoff.max.ms": 500}


def start_at_earliest():
    entry = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    admin, group = AdminClient(CLUSTER), ConfigResource("group", "workers", incremental_configs=[entry])
    admin.incremental_alter_configs([group])[group].result(60)


def accept(consumer, jobs):
    for job in jobs:
        consumer.acknowledge(job, AcknowledgeType.ACCEPT)
    consumer.commit_sync()


def write(producer, jobs):
    for job in jobs:
        producer.produce("results", job.value(), job.key())
    producer.flush()


def main(mode):
    if mode != "print":
        start_at_earliest()
        producer = Producer(CLUSTER | {"enable.idempotence": True})
    consumer = ShareConsumer(CLUSTER | {"group.id": "workers", "share.acknowledgement.mode": "explicit"})
    consumer.subscribe(["jobs"])
    while True:
        try:
            jobs = list(consumer.poll(0.5))
            if not jobs:
                continue
            if mode == "hasty":
                accept(consumer, jobs)
            time.sleep(0.1)
            if mode == "print":
                print("\n".join(job.value().decode() for job in jobs), flush=True)
            else:
                write(producer, jobs)
            if mode != "hasty":
                accept(consumer, jobs)
        except KafkaException as error:
            print(error, file=sys.stderr)


if __name__ == "__main__":
    main(sys.argv[1])
