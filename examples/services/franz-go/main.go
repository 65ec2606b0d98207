// Billing writes an invoice to `invoices` for each order in `orders`.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

var mistake = os.Getenv("MISTAKE") == "1"

func main() {
	running, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
	)
	if err != nil {
		log.Fatalf("the client was not created: %v", err)
	}
	defer client.Close()

	for running.Err() == nil {
		fetches := client.PollFetches(running)
		fetches.EachError(func(topic string, partition int32, err error) {
			if running.Err() == nil {
				log.Printf("a fetch of %s/%d failed: %v", topic, partition, err)
			}
		})
		fetches.EachRecord(func(order *kgo.Record) {
			client.Produce(context.Background(), invoice(order), exitOnError)
		})
		// Mistake: Produce only buffers the invoices, and the next poll lets the auto-commit pass their orders. Without
		// the flush, a crash loses the invoices that are still in the buffer.
		if !mistake {
			flush(client)
		}
	}

	flush(client)
	if err := client.CommitUncommittedOffsets(context.Background()); err != nil {
		log.Printf("the last commit failed, so some orders will be billed again: %v", err)
	}
}

func invoice(order *kgo.Record) *kgo.Record {
	return &kgo.Record{Topic: "invoices", Key: order.Key, Value: fmt.Appendf(nil, `{"order":%s}`, order.Value)}
}

func flush(client *kgo.Client) {
	if err := client.Flush(context.Background()); err != nil {
		log.Fatalf("the invoices were not flushed: %v", err)
	}
}

// exitOnError exits without a commit, so that the next process reads the order again.
func exitOnError(invoice *kgo.Record, err error) {
	if err != nil {
		log.Fatalf("the invoice for %s was not written: %v", invoice.Key, err)
	}
}
