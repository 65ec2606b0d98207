// Stores each order in `orders` in the table `orders`, and then announces it in `stored-orders`.
package main

import (
	"context"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"services/support/service"
)

const insert = "INSERT INTO orders VALUES ($1, $2) ON CONFLICT (id) DO NOTHING"

func main() {
	pool := service.Must(pgxpool.New(context.Background(), os.Getenv("DATABASE_URL")))
	defer pool.Close()

	service.Consume("store", "orders", func(client *kgo.Client, order *kgo.Record) error {
		var isNew bool
		service.Retry(func(ctx context.Context) error {
			inserted, err := pool.Exec(ctx, insert, string(order.Key), order.Value)
			isNew = inserted.RowsAffected() == 1
			return err
		})
		// Mistake: an order that has a row is skipped as a duplicate. But the attempt that wrote the row may have ended
		// before it sent the event.
		if service.Mistake && !isNew {
			return nil
		}
		return service.Send(client, &kgo.Record{Topic: "stored-orders", Key: order.Key, Value: order.Value})
	})
}
