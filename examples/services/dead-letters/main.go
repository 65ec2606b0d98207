// Puts each order in `orders` into a CRM over HTTP. After a failure the order goes to `orders-retry`, and after a second
// one to `orders-dlt`. An invalid order goes there at once.
package main

import (
	"context"
	"encoding/json"
	"log"
	"net/http"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"services/support/service"
)

const retryDelay = 3 * time.Second

func main() {
	var consumers sync.WaitGroup
	consumers.Go(func() { service.Consume("crm", "orders", firstAttempt) })
	consumers.Go(func() { service.Consume("crm-retry", "orders-retry", secondAttempt) })
	consumers.Wait()
}

func firstAttempt(client *kgo.Client, record *kgo.Record) error {
	var order struct{ Quantity int }
	if json.Unmarshal(record.Value, &order) != nil || order.Quantity < 1 {
		return giveUp(client, record)
	}
	if put(record) {
		return nil
	}
	return service.Send(client, &kgo.Record{Topic: "orders-retry", Key: record.Key, Value: record.Value})
}

func secondAttempt(client *kgo.Client, record *kgo.Record) error {
	time.Sleep(min(retryDelay, time.Until(record.Timestamp.Add(retryDelay))))
	if put(record) {
		return nil
	}
	return giveUp(client, record)
}

func giveUp(client *kgo.Client, record *kgo.Record) error {
	err := service.Send(client, &kgo.Record{Topic: "orders-dlt", Key: record.Key, Value: record.Value})
	if service.Mistake {
		// Mistake: the result of the send is ignored, so the order can end up nowhere.
		return nil
	}
	return err
}

func put(order *kgo.Record) bool {
	ctx, cancel := context.WithTimeout(context.Background(), service.Timeout)
	defer cancel()
	address := os.Getenv("CRM_URL") + "/orders/" + url.PathEscape(string(order.Key))
	status, _, err := service.Call(ctx, http.MethodPut, address, nil, order.Value)
	if err != nil || status/100 != 2 {
		log.Printf("the CRM did not take %s: status %d, error %v", order.Key, status, err)
		return false
	}
	return true
}
