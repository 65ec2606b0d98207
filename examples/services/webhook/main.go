// Posts each order in `orders` to a callback URL. An idempotency key lets the receiver ignore a repeated request.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"services/support/service"
)

func main() {
	service.Consume("webhook", "orders", func(_ *kgo.Client, order *kgo.Record) error {
		service.Retry(func(ctx context.Context) error { return post(ctx, order) })
		return nil
	})
}

// post returns an error if the request should be repeated.
func post(ctx context.Context, order *kgo.Record) error {
	header := http.Header{
		"Content-Type":    {"application/json"},
		"Idempotency-Key": {fmt.Sprintf("%s-%d-%d", order.Topic, order.Partition, order.Offset)},
	}
	status, _, err := service.Call(ctx, http.MethodPost, os.Getenv("CALLBACK_URL"), header, order.Value)
	if err != nil || status/100 == 2 {
		return err
	}
	if isFinal(status) {
		log.Printf("the receiver rejected %s with status %d", order.Key, status)
		return nil
	}
	return fmt.Errorf("the receiver responded with status %d", status)
}

func isFinal(status int) bool {
	if service.Mistake {
		// Mistake: each 4xx status counts as a rejection, although 429 only asks the caller to slow down.
		return status/100 == 4
	}
	return status/100 == 4 && status != http.StatusTooManyRequests && status != http.StatusRequestTimeout
}
