// Writes an invoice to `invoices` for each order in `orders`. Both are plain Avro, without a registry. The invoices of one
// second are sent as a batch, and then their orders are committed.
package main

import (
	"context"
	"log"
	"time"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"

	"services/support/service"
)

var (
	orderSchema   = service.Must(avro.ParseFiles("../schemas/order.avsc"))
	invoiceSchema = service.Must(avro.ParseFiles("../schemas/invoice.avsc"))
)

func main() {
	client := service.Client(
		kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.ProducerLinger(2*time.Second),
	)
	defer client.Close()

	for service.Running.Err() == nil {
		batch, cancel := context.WithTimeout(service.Running, time.Second)
		for batch.Err() == nil {
			for _, order := range service.Poll(batch, client) {
				client.Produce(context.Background(), invoice(order), exitOnError)
			}
		}
		cancel()
		// Mistake: on SIGTERM the service commits and exits without a flush, and the last batch is still in the buffer.
		if !service.Mistake || service.Running.Err() == nil {
			if err := client.Flush(context.Background()); err != nil {
				log.Fatalf("the invoices were not flushed: %v", err)
			}
		}
		service.Commit(client)
	}
}

func invoice(record *kgo.Record) *kgo.Record {
	var order struct {
		ID     string `avro:"id"`
		Number int64  `avro:"number"`
	}
	if err := avro.Unmarshal(orderSchema, record.Value, &order); err != nil {
		log.Fatalf("%s is not an order: %v", record.Key, err)
	}
	value := service.Must(avro.Marshal(invoiceSchema, map[string]any{"order": order.ID, "cents": 100 * order.Number}))
	return &kgo.Record{Topic: "invoices", Key: record.Key, Value: value}
}

// exitOnError exits without a commit, so that the next process reads the order again.
func exitOnError(invoice *kgo.Record, err error) {
	if err != nil {
		log.Fatalf("the invoice for %s was not written: %v", invoice.Key, err)
	}
}
