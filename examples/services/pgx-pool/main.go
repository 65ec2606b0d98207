// Books each order in `orders` into the table `ledger` exactly once, through a pool of connections.
package main

import (
	"context"
	"encoding/json"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"services/support/service"
)

type order struct {
	ID     string
	Number int64
}

func main() {
	pool := service.Must(pgxpool.New(context.Background(), os.Getenv("DATABASE_URL")))
	defer pool.Close()

	service.Consume("ledger", "orders", func(_ *kgo.Client, record *kgo.Record) error {
		var order order
		if err := json.Unmarshal(record.Value, &order); err != nil {
			return err
		}
		book(pool, order)
		return nil
	})
}

// book also writes the order's id to the table `inbox`, in the same transaction, and skips an order that is there.
func book(pool *pgxpool.Pool, order order) {
	isNew := false
	service.Retry(func(ctx context.Context) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			inserted, err := tx.Exec(ctx, "INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING", order.ID)
			if err != nil {
				return err
			}
			// Mistake: a retry keeps the first attempt's result, as if a failed transaction were always rolled back. If only
			// the response to COMMIT was lost, the order is booked again.
			isNew = inserted.RowsAffected() == 1 || service.Mistake && isNew
			if isNew {
				_, err = tx.Exec(ctx, "INSERT INTO ledger VALUES ($1, $2)", order.ID, order.Number)
			}
			return err
		})
	})
}
