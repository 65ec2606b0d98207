// Mistake: a transaction is committed only when it has 37 invoices. When the orders pause, it stays open, and no
// read_committed consumer gets any later record of its partitions.
package main

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"mistakes/shop"
)

const full = 37

func main() {
	session, err := kgo.NewGroupTransactSession(shop.Transactional()...)
	shop.Check(err)
	defer session.Close()
	for {
		shop.Check(session.Begin())
		var failed error
		for count := 0; failed == nil && count < full && !(shop.Fixed && count > 0); {
			invoices := shop.Invoices(session.PollRecords(shop.Running, full-count))
			if shop.Running.Err() != nil {
				return
			}
			failed = session.ProduceSync(context.Background(), invoices...).FirstErr()
			count += len(invoices)
		}
		_, err := session.End(context.Background(), failed == nil)
		shop.Check(err)
	}
}
