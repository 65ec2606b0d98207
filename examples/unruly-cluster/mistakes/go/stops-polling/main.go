// Mistake: the worker returns at its first timeout, and the process lives on. Its heartbeats keep the partitions,
// and nothing processes them.
package main

import (
	"context"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"mistakes/shop"
)

func main() {
	client, err := kgo.NewClient(shop.Options()...)
	shop.Check(err)
	defer client.Close()
	go func() {
		err := work(client)
		log.Printf("the worker has stopped: %v", err)
		if shop.Fixed {
			shop.Check(err)
		}
	}()
	<-shop.Running.Done()
}

func work(client *kgo.Client) error {
	for shop.Running.Err() == nil {
		invoices := shop.Invoices(client.PollFetches(shop.Running))
		written := make(chan error, 1)
		go func() { written <- client.ProduceSync(shop.Running, invoices...).FirstErr() }()
		select {
		case err := <-written:
			if err != nil {
				return err
			}
		case <-time.After(2 * time.Second):
			return context.DeadlineExceeded
		}
		if err := client.CommitUncommittedOffsets(shop.Running); err != nil {
			return err
		}
	}
	return nil
}
