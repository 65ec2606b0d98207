// A shop that takes orders over HTTP, and stores them in the topic `orders`.
package main

import (
	"io"
	"log"
	"net/http"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
)

// These settings were chosen for speed. You may change them.
var settings = []kgo.Opt{
	kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS")),
	kgo.RequiredAcks(kgo.LeaderAck()),
	kgo.DisableIdempotentWrite(),
}

// store writes the order to the topic. It returns whether the customer may be told that it is stored.
func store(client *kgo.Client, order []byte) bool {
	log.Fatal("store() in main.go is not written yet; README.md says what it must do")
	return false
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
