// Package shop has what the Go applications share. Each turns orders into invoices.
package shop

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Fixed is true in the corrected twin.
var Fixed = slices.Contains(os.Args, "--fixed")

// Running ends with SIGTERM.
var Running, _ = signal.NotifyContext(context.Background(), syscall.SIGTERM)

// Options make a member of the group "billing" that commits by hand.
func Options(more ...kgo.Opt) []kgo.Opt {
	return append(more,
		kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS")),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(),
		kgo.SessionTimeout(6*time.Second),
		kgo.HeartbeatInterval(time.Second),
		kgo.MetadataMinAge(250*time.Millisecond),
		kgo.FetchMaxWait(500*time.Millisecond),
	)
}

// Transactional are the options for exactly-once processing.
func Transactional() []kgo.Opt {
	return Options(
		kgo.TransactionalID("billing-"+os.Getenv("TRIAL_COPY")),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)
}

// Invoices has one record for each order.
func Invoices(orders kgo.Fetches) (invoices []*kgo.Record) {
	for _, order := range orders.Records() {
		invoices = append(invoices, &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value})
	}
	return invoices
}

// Check ends the process on an error, so that the next one starts from the committed offsets.
func Check(err error) {
	if err != nil && Running.Err() == nil {
		panic(err)
	}
}
