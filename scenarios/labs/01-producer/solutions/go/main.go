// A shop that takes orders over HTTP, and stores them in the topic `orders`.
package main

import (
	"context"
	"io"
	"log"
	"net/http"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
)

var settings = []kgo.Opt{
	kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS")),
	kgo.RequiredAcks(kgo.AllISRAcks()),
}

// store writes the order to the topic. It returns whether the customer may be told that it is stored.
func store(client *kgo.Client, order []byte) bool {
	record := &kgo.Record{Topic: "orders", Value: order}
	return client.ProduceSync(context.Background(), record).FirstErr() == nil
}

func main() {
	client, err := kgo.NewClient(settings...)
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("POST /orders", func(response http.ResponseWriter, request *http.Request) {
		order, err := io.ReadAll(request.Body)
		if err != nil || !store(client, order) {
			response.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
