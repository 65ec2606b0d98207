"""An application with a mistake that many have: it takes a time-out for a failure, and sends the order again."""

from confluent_kafka import KafkaError, KafkaException, Producer

TOPIC = "orders"


def producer(bootstrap: str, patience_ms: int) -> Producer:
    return Producer(
        {
            "bootstrap.servers": bootstrap,
            "message.timeout.ms": patience_ms,
            "linger.ms": 0,
        }
    )


def send(producer: Producer, order: str) -> None:
    """Sends an order, and waits until it is acknowledged."""
    outcome: list[KafkaError | None] = []
    producer.produce(TOPIC, order.encode(), callback=lambda error, _: outcome.append(error))
    while not outcome:
        producer.poll(0.1)
    if outcome[0] is not None:
        raise KafkaException(outcome[0])


def place_carelessly(producer: Producer, order: str) -> None:
    """Sends the order until it hears that it arrived. What was sent before may have arrived as well."""
    while True:
        try:
            return send(producer, order)
        except KafkaException:
            continue


def place(producer: Producer, order: str) -> None:
    """Leaves it to the producer to try again: it numbers its records, and the broker writes each once."""
    send(producer, order)


def careful_producer(bootstrap: str) -> Producer:
    return Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 0})
