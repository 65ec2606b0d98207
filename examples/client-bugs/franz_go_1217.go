// An idempotent producer that gives each order a deadline, and reports those that miss it.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.AllowAutoTopicCreation(),
		kgo.ProduceRequestTimeout(500*time.Millisecond),
		kgo.RecordDeliveryTimeout(time.Second),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	for running.Err() == nil {
		order := kgo.KeyStringRecord(rand.Text(), "placed")
		order.Topic = "orders"
		if err := client.ProduceSync(context.Background(), order).FirstErr(); err != nil {
			log.Printf("order %s failed: %v", order.Key, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
