// Package service has what the services in Go share: a franz-go client, a consumer loop, retries and HTTP calls.
package service

import (
	"bytes"
	"context"
	"io"
	"log"
	"maps"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Timeout limits one attempt to call a database or another service.
const Timeout = 5 * time.Second

// Mistake turns a service into its twin.
var Mistake = os.Getenv("MISTAKE") == "1"

// Running ends with SIGTERM or SIGINT.
var Running, _ = signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)

// Must returns the value, or ends the process on an error.
func Must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Client returns a client of the cluster in KAFKA_BOOTSTRAP_SERVERS.
func Client(options ...kgo.Opt) *kgo.Client {
	brokers := kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...)
	return Must(kgo.NewClient(append(options, brokers, kgo.AllowAutoTopicCreation())...))
}

// Send returns once the records are acknowledged, or one has failed.
func Send(client *kgo.Client, records ...*kgo.Record) error {
	return client.ProduceSync(context.Background(), records...).FirstErr()
}

// Poll waits for records until the context ends.
func Poll(ctx context.Context, client *kgo.Client) []*kgo.Record {
	fetches := client.PollFetches(ctx)
	if err := fetches.Err(); err != nil && ctx.Err() == nil {
		log.Printf("a fetch failed: %v", err)
	}
	return fetches.Records()
}

// Commit commits the offsets of all records that were polled.
func Commit(client *kgo.Client) {
	if err := client.CommitUncommittedOffsets(context.Background()); err != nil {
		log.Printf("a commit failed, so some records may be read again: %v", err)
	}
}

// Consume handles each record of the topic at least once, until SIGTERM. The auto-commit passes a record only after the
// next poll, and an error of the handler ends the process before that.
func Consume(group, topic string, handle func(*kgo.Client, *kgo.Record) error) {
	client := Client(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
	defer client.Close()
	for Running.Err() == nil {
		for _, record := range Poll(Running, client) {
			if err := handle(client, record); err != nil {
				log.Fatalf("%s was not processed: %v", record.Key, err)
			}
		}
	}
	Commit(client)
}

// Retry repeats the attempt until it succeeds, with a pause of a second.
func Retry(attempt func(context.Context) error) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), Timeout)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return
		}
		log.Printf("an attempt failed, and will be repeated: %v", err)
		time.Sleep(time.Second)
	}
}

// Call sends an HTTP request, and returns the status and the body of the response.
func Call(ctx context.Context, method, url string, header http.Header, body []byte) (int, []byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	maps.Copy(request.Header, header)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	return response.StatusCode, content, err
}
