// Writes a shipment to `shipments` for each order in `orders`. Both are JSON with a schema in the registry.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"services/support/service"
)

type order struct {
	ID       string
	Quantity int
}

type shipment struct {
	Order   string   `json:"order"`
	Parcels []string `json:"parcels"`
}

func main() {
	registry := service.Must(sr.NewClient(sr.URLs(os.Getenv("SCHEMA_REGISTRY_URL"))))
	schema := sr.Schema{Type: sr.TypeJSON, Schema: string(service.Must(os.ReadFile("../schemas/shipment.json")))}
	var registered sr.SubjectSchema
	service.Retry(func(ctx context.Context) (err error) {
		registered, err = registry.CreateSchema(ctx, "shipments-value", schema)
		return err
	})

	header := new(sr.ConfluentHeader)
	service.Consume("shipping", "orders", func(client *kgo.Client, record *kgo.Record) error {
		_, payload, err := header.DecodeID(record.Value)
		if err != nil {
			return err
		}
		var order order
		if err := json.Unmarshal(payload, &order); err != nil {
			return err
		}
		value := service.Must(sr.Encode(ship(order), header, registered.ID, nil, json.Marshal))
		return service.Send(client, &kgo.Record{Topic: "shipments", Key: record.Key, Value: value})
	})
}

func ship(order order) shipment {
	parcels := []string{}
	if service.Mistake {
		// Mistake: Go writes a nil slice as null, so a shipment without parcels does not have the array of its schema.
		parcels = nil
	}
	for number := range order.Quantity {
		parcels = append(parcels, fmt.Sprintf("%s/%d", order.ID, number+1))
	}
	return shipment{Order: order.ID, Parcels: parcels}
}
