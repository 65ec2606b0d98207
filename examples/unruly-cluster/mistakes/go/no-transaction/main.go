// Mistake: an idempotent producer is taken for exactly-once. After a crash between the invoice and the commit, the
// order is billed again.
package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"mistakes/shop"
)

func main() {
	if shop.Fixed {
		withTransactions()
		return
	}
	client, err := kgo.NewClient(shop.Options()...)
	shop.Check(err)
	defer client.Close()
	for shop.Running.Err() == nil {
		invoices := shop.Invoices(client.PollFetches(shop.Running))
		shop.Check(client.ProduceSync(shop.Running, invoices...).FirstErr())
		shop.Check(client.CommitUncommittedOffsets(shop.Running))
	}
}

func withTransactions() {
	session, err := kgo.NewGroupTransactSession(shop.Transactional()...)
	shop.Check(err)
	defer session.Close()
	for shop.Running.Err() == nil {
		shop.Check(session.Begin())
		invoices := shop.Invoices(session.PollFetches(shop.Running))
		failed := session.ProduceSync(context.Background(), invoices...).FirstErr()
		_, err := session.End(context.Background(), failed == nil)
		shop.Check(err)
	}
}
