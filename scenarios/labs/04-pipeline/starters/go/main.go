// Writes one invoice to the topic `invoices` for each order in the topic `orders`.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

var settings = []kgo.Opt{
	kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS")),
	kgo.ConsumerGroup("billing"),
	kgo.ConsumeTopics("orders"),
	// After this time without a heartbeat, a dead process loses its partitions. Grading is slower with the default.
	kgo.SessionTimeout(6 * time.Second),
	kgo.HeartbeatInterval(2 * time.Second),
	kgo.DisableAutoCommit(),
}

// bill writes an invoice for each order, and records that the orders are done.
func bill(client *kgo.Client, orders []*kgo.Record) {
	log.Fatal("bill() in main.go is not written yet; README.md says what it must do")
}

func main() {
	client, err := kgo.NewClient(settings...)
	if err != nil {
		log.Fatal(err)
	}
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			log.Printf("the consumer will retry: %v", err)
		}
		bill(client, fetches.Records())
	}
}
