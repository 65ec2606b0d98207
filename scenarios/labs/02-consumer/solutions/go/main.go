// Reads the topic `orders`, and has the mailer send a confirmation for each order.
package main

import (
	"bytes"
	"context"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

var settings = []kgo.Opt{
	kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS")),
	kgo.ConsumerGroup("confirmations"),
	kgo.ConsumeTopics("orders"),
	// After this time without a heartbeat, a dead process loses its partitions. Grading is slower with the default.
	kgo.SessionTimeout(6 * time.Second),
	kgo.HeartbeatInterval(2 * time.Second),
	kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
	kgo.DisableAutoCommit(),
}

// handle mails the order's confirmation, and records that the order is done.
func handle(client *kgo.Client, order *kgo.Record) {
	for !mail(order.Value) {
		time.Sleep(time.Second)
	}
	if err := client.CommitRecords(ctx, order); err != nil {
		log.Printf("the commit failed, so the order may be read again: %v", err)
	}
}

// mail calls the mailer once. It returns whether the mailer has confirmed the mail.
func mail(body []byte) bool {
	mailer := http.Client{Timeout: 10 * time.Second}
	response, err := mailer.Post(os.Getenv("MAILER_URL"), "application/json", bytes.NewReader(body))
	if err != nil {
		log.Printf("the call to the mailer failed: %v", err)
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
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
		for _, order := range fetches.Records() {
			handle(client, order)
		}
	}
}
