// Copies `orders` to `invoices` with kafka-go, whose writer has no transactions. A failed write ends the process.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	ctx, broker := context.Background(), os.Getenv("KAFKA_BOOTSTRAP_SERVERS")
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:           []string{broker},
		GroupID:           "billing",
		Topic:             "orders",
		IsolationLevel:    kafka.ReadCommitted,
		SessionTimeout:    6 * time.Second,
		HeartbeatInterval: 2 * time.Second,
		ErrorLogger:       log.Default(),
	})
	// By default the writer waits a second for more records, and for no acknowledgement.
	writer := kafka.Writer{Addr: kafka.TCP(broker), Topic: "invoices", BatchSize: 1, RequiredAcks: kafka.RequireAll}
	for {
		order, err := reader.FetchMessage(ctx)
		if err == nil {
			err = writer.WriteMessages(ctx, kafka.Message{Key: order.Key, Value: order.Value})
		}
		if err != nil {
			log.Fatal(err)
		}
		if err := reader.CommitMessages(ctx, order); err != nil {
			log.Print(err)
		}
	}
}
