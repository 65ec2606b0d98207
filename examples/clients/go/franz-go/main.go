// Copies `orders` to `invoices` with franz-go. An error ends the process without a commit.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

func main() {
	options := []kgo.Opt{
		kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS")),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.SessionTimeout(6 * time.Second),
		kgo.HeartbeatInterval(2 * time.Second),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	}
	if os.Getenv("GROUP_PROTOCOL") == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	if os.Getenv("GUARANTEE") == "exactly-once" {
		exactlyOnce(append(options, kgo.TransactionalID("billing-"+os.Getenv("TRIAL_COPY"))))
	} else {
		atLeastOnce(options)
	}
}

func atLeastOnce(options []kgo.Opt) {
	client, err := kgo.NewClient(options...)
	check(err)
	for {
		// Auto-commit covers only the records of earlier polls.
		check(client.ProduceSync(ctx, invoices(client.PollFetches(ctx))...).FirstErr())
	}
}

func exactlyOnce(options []kgo.Opt) {
	session, err := kgo.NewGroupTransactSession(options...)
	check(err)
	for {
		records := invoices(session.PollFetches(ctx))
		check(session.Begin())
		isWritten := session.ProduceSync(ctx, records...).FirstErr() == nil
		// After an abort the session goes back to the committed offsets.
		_, err := session.End(ctx, kgo.TransactionEndTry(isWritten))
		check(err)
	}
}

func invoices(orders kgo.Fetches) (records []*kgo.Record) {
	orders.EachError(func(_ string, _ int32, err error) { log.Print(err) })
	for _, order := range orders.Records() {
		records = append(records, &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value})
	}
	return records
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
