// Package billing writes an invoice for each payment.
package billing

import (
	"context"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Biller reads payments as a member of a group.
type Biller struct {
	client *kgo.Client
	// CommitsFirst is the mistake: a payment counts as done before its invoice is there.
	CommitsFirst bool
}

// New joins the group.
func New(bootstrap string, commitsFirst bool) (*Biller, error) {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(bootstrap),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("payments"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(),
		kgo.AllowAutoTopicCreation(),
		kgo.RecordDeliveryTimeout(2*time.Second),
	)
	return &Biller{client, commitsFirst}, err
}

// Work bills so many payments.
func (b *Biller) Work(ctx context.Context, count int) {
	defer b.client.Close()
	for 0 < count && ctx.Err() == nil {
		for _, payment := range b.client.PollFetches(ctx).Records() {
			count--
			if b.CommitsFirst {
				b.commit(ctx, payment)
			}
			for !b.invoice(ctx, payment) && !b.CommitsFirst {
				log.Printf("the invoice for %s is tried again", payment.Value)
			}
			if !b.CommitsFirst {
				b.commit(ctx, payment)
			}
		}
	}
}

func (b *Biller) commit(ctx context.Context, payment *kgo.Record) {
	if err := b.client.CommitRecords(ctx, payment); err != nil {
		log.Printf("payment %s is not committed: %v", payment.Value, err)
	}
}

func (b *Biller) invoice(ctx context.Context, payment *kgo.Record) bool {
	invoice := &kgo.Record{Topic: "invoices", Key: payment.Key, Value: payment.Value}
	err := b.client.ProduceSync(ctx, invoice).FirstErr()
	if err != nil {
		log.Printf("no invoice for %s: %v", payment.Value, err)
	}
	return err == nil
}
