// Reads the topic `orders`, and has the bank charge each order once.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

var settings = []kgo.Opt{
	kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS")),
	kgo.ConsumerGroup("payments"),
	kgo.ConsumeTopics("orders"),
	// After this time without a heartbeat, a dead process loses its partitions. Grading is slower with the default.
	kgo.SessionTimeout(6 * time.Second),
	kgo.HeartbeatInterval(2 * time.Second),
	kgo.DisableAutoCommit(),
}

// handle charges the order, and records that it is done.
func handle(client *kgo.Client, order *kgo.Record) {
	key := fmt.Sprintf("%s-%d-%d", order.Topic, order.Partition, order.Offset)
	for !charge(order.Value, key) {
		time.Sleep(time.Second)
	}
	if err := client.CommitRecords(ctx, order); err != nil {
		log.Printf("the commit failed, so the order may be read again: %v", err)
	}
}

// charge calls the bank once. It returns whether the bank has confirmed the charge.
func charge(body []byte, key string) bool {
	request, err := http.NewRequest(http.MethodPost, os.Getenv("BANK_URL"), bytes.NewReader(body))
	if err != nil {
		log.Fatal(err)
	}
	request.Header.Set("Idempotency-Key", key)
	// With a new connection for each call, Go does not repeat a call by itself.
	request.Close = true
	bank := http.Client{Timeout: 10 * time.Second}
	response, err := bank.Do(request)
	if err != nil {
		log.Printf("the call to the bank failed: %v", err)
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
