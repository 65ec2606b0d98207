// An idempotent producer that sends an order again after a connection error, and reports those that a broker rejects.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/Shopify/sarama"
)

func main() {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	config := sarama.NewConfig()
	config.Version = sarama.V2_1_0_0
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	producer, err := sarama.NewSyncProducer(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ","), config)
	if err != nil {
		log.Fatal(err)
	}
	defer producer.Close()

	order := rand.Text()
	for running.Err() == nil {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "orders", Key: sarama.StringEncoder(order)})
		if err != nil {
			log.Printf("order %s: %v", order, err)
		}
		var rejection sarama.KError
		if err == nil || errors.As(err, &rejection) {
			order = rand.Text()
		}
		time.Sleep(50 * time.Millisecond)
	}
}
