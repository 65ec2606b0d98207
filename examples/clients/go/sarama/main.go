// Copies `orders` to `invoices` with sarama. An error ends the process without a commit.
package main

import (
	"context"
	"log"
	"os"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

type handler struct {
	producer sarama.SyncProducer
	// Each partition has its own goroutine, and a producer has one transaction at a time.
	transaction sync.Mutex
}

func main() {
	brokers, config := []string{os.Getenv("KAFKA_BOOTSTRAP_SERVERS")}, sarama.NewConfig()
	sarama.Logger = log.Default()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	config.Consumer.Group.Heartbeat.Interval = 2 * time.Second
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	if os.Getenv("GUARANTEE") == "exactly-once" {
		config.Consumer.Offsets.AutoCommit.Enable = false
		config.Producer.Transaction.ID = "billing-" + os.Getenv("TRIAL_COPY")
		config.Producer.Idempotent = true
		config.Net.MaxOpenRequests = 1
	}
	producer, err := sarama.NewSyncProducer(brokers, config)
	check(err)
	group, err := sarama.NewConsumerGroup(brokers, "billing", config)
	check(err)
	for {
		check(group.Consume(context.Background(), []string{"orders"}, &handler{producer: producer}))
	}
}

func (*handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h *handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case order, isOpen := <-claim.Messages():
			if !isOpen {
				return nil
			}
			if h.producer.IsTransactional() {
				h.transact(session, order)
			} else {
				h.send(order)
				session.MarkMessage(order, "")
			}
		case <-session.Context().Done():
			return nil
		}
	}
}

func (h *handler) send(order *sarama.ConsumerMessage) {
	_, _, err := h.producer.SendMessage(&sarama.ProducerMessage{Topic: "invoices", Key: sarama.ByteEncoder(order.Key), Value: sarama.ByteEncoder(order.Value)})
	check(err)
}

func (h *handler) transact(session sarama.ConsumerGroupSession, order *sarama.ConsumerMessage) {
	h.transaction.Lock()
	defer h.transaction.Unlock()
	check(h.producer.BeginTxn())
	h.send(order)
	check(h.producer.AddMessageToTxnWithGroupMetadata(order, sarama.NewConsumerGroupMetadataFromSession(session, "billing", nil), nil))
	check(h.producer.CommitTxn())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
