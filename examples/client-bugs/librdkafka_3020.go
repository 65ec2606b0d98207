// Writes an invoice for each committed order.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/confluentinc/confluent-kafka-go/kafka"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	servers := os.Getenv("KAFKA_BOOTSTRAP_SERVERS")
	producer := must(kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": servers, "enable.idempotence": true}))
	defer producer.Close()
	consumer := must(kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers":        servers,
		"group.id":                 "billing",
		"isolation.level":          "read_committed",
		"enable.auto.offset.store": false,
	}))
	defer consumer.Close()
	// These versions look up the earliest offset with ListOffsets v0, which Kafka 4 removed. So each partition starts at offset 0.
	orders := "orders"
	if err := consumer.Assign([]kafka.TopicPartition{{Topic: &orders, Partition: 0}, {Topic: &orders, Partition: 1}, {Topic: &orders, Partition: 2}}); err != nil {
		log.Fatal(err)
	}

	invoices, reports := "invoices", make(chan kafka.Event, 1)
	for running.Err() == nil {
		order, ok := consumer.Poll(200).(*kafka.Message)
		if !ok {
			continue
		}
		invoice := kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &invoices, Partition: kafka.PartitionAny}, Key: order.Key}
		if err := producer.Produce(&invoice, reports); err != nil {
			log.Fatal(err)
		}
		if err := (<-reports).(*kafka.Message).TopicPartition.Error; err != nil {
			log.Fatal(err)
		}
		next := order.TopicPartition
		next.Offset++
		must(consumer.StoreOffsets([]kafka.TopicPartition{next}))
	}
}
