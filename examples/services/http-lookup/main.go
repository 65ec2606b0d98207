// Looks up the price of each order in `orders` in an HTTP service, and writes an invoice to `invoices`.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"services/support/service"
)

func main() {
	service.Consume("billing", "orders", func(client *kgo.Client, order *kgo.Record) error {
		var price []byte
		service.Retry(func(ctx context.Context) (err error) {
			price, err = lookUp(ctx, string(order.Key))
			// Mistake: a timeout is treated like an order that has no price.
			if service.Mistake && errors.Is(err, context.DeadlineExceeded) {
				return nil
			}
			return err
		})
		if price == nil {
			log.Printf("%s has no price, and gets no invoice", order.Key)
			return nil
		}
		invoice := fmt.Appendf(nil, `{"order":%s,"price":%s}`, order.Value, price)
		return service.Send(client, &kgo.Record{Topic: "invoices", Key: order.Key, Value: invoice})
	})
}

// lookUp returns nil for an order that has no price.
func lookUp(ctx context.Context, id string) ([]byte, error) {
	status, price, err := service.Call(ctx, http.MethodGet, os.Getenv("PRICES_URL")+"/"+url.PathEscape(id), nil, nil)
	switch {
	case err != nil || status == http.StatusNotFound:
		return nil, err
	case status != http.StatusOK:
		return nil, fmt.Errorf("the price service responded with status %d", status)
	}
	return price, nil
}
