// Copies each order in `orders` to a field of the Redis hash `orders`.
package main

import (
	"context"
	"log"
	"os"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"services/support/service"
)

func main() {
	cache := redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS_ADDRESS"), ContextTimeoutEnabled: true})
	defer cache.Close()

	service.Consume("cache", "orders", func(_ *kgo.Client, order *kgo.Record) error {
		retries := 0
		service.Retry(func(ctx context.Context) error {
			err := cache.HSet(ctx, "orders", order.Key, order.Value).Err()
			// Mistake: the order is skipped after three retries, and an outage can last longer than they do.
			if service.Mistake && err != nil && retries == 3 {
				log.Printf("giving up on %s: %v", order.Key, err)
				return nil
			}
			retries++
			return err
		})
		return nil
	})
}
