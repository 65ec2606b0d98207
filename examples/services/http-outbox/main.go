// Stores each order that is posted to /orders together with a row in `outbox`, and relays those rows to the topic `orders`.
package main

import (
	"context"
	"encoding/json"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"services/support/service"
)

const (
	store = "WITH stored AS (INSERT INTO orders VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING *) INSERT INTO outbox TABLE stored"
	take  = "DELETE FROM outbox WHERE id IN (SELECT id FROM outbox LIMIT 500 FOR UPDATE SKIP LOCKED) RETURNING id, body"
)

var pool = service.Must(pgxpool.New(context.Background(), os.Getenv("DATABASE_URL")))

func main() {
	http.HandleFunc("POST /orders", accept)
	go func() { log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil)) }()

	client := service.Client()
	// After SIGTERM the outbox is relayed once more. The next process finds what is left.
	for isRunning := true; isRunning; time.Sleep(500 * time.Millisecond) {
		isRunning = service.Running.Err() == nil
		service.Retry(func(ctx context.Context) error {
			if service.Mistake {
				// Mistake: without a transaction, the rows are gone before the broker has acknowledged their records.
				return relay(ctx, pool.Query, client)
			}
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return relay(ctx, tx.Query, client) })
		})
	}
}

func accept(response http.ResponseWriter, request *http.Request) {
	var order map[string]any
	ctx, cancel := context.WithTimeout(request.Context(), service.Timeout)
	defer cancel()
	if err := json.NewDecoder(request.Body).Decode(&order); err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
	} else if _, err := pool.Exec(ctx, store, order["id"], order); err != nil {
		http.Error(response, err.Error(), http.StatusServiceUnavailable)
	} else {
		response.WriteHeader(http.StatusCreated)
	}
}

func relay(ctx context.Context, query func(context.Context, string, ...any) (pgx.Rows, error), client *kgo.Client) error {
	rows, _ := query(ctx, take) // CollectRows returns this error too.
	records, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (*kgo.Record, error) {
		record := &kgo.Record{Topic: "orders"}
		return record, row.Scan(&record.Key, &record.Value)
	})
	if err != nil {
		return err
	}
	return service.Send(client, records...)
}
