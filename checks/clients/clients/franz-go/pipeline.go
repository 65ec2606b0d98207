// A pipeline that works in transactions. What it is asked and what it says is written down in ../../transactions.py.
package main

import (
	"bufio"
	"context"
	"errors"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Transactions end by the client alone, or by a session that knows the group of its reader.
type pipeline struct {
	client  *kgo.Client
	session *kgo.GroupTransactSession
	target  string
}

func (p pipeline) begin(ctx context.Context) error {
	// By itself the client asks for its producer id, and fences others, when it has something to send.
	if _, _, err := p.client.ProducerID(ctx); err != nil {
		return err
	}
	return p.client.BeginTransaction()
}

func (p pipeline) send(ctx context.Context, values []string) error {
	records := []*kgo.Record{}
	for _, value := range values {
		number, _ := strconv.Atoi(value)
		records = append(records, &kgo.Record{Topic: p.target, Partition: int32(number % 2), Value: []byte(value)})
	}
	return p.client.ProduceSync(ctx, records...).FirstErr()
}

func (p pipeline) copy(ctx context.Context, count int) error {
	values := []string{}
	for len(values) < count {
		read := p.session.PollRecords(ctx, count-len(values))
		if err := read.Err(); err != nil {
			return err
		}
		read.EachRecord(func(record *kgo.Record) { values = append(values, string(record.Value)) })
	}
	return p.send(ctx, values)
}

func (p pipeline) end(ctx context.Context, try kgo.TransactionEndTry) error {
	if p.session == nil {
		return p.client.EndTransaction(ctx, try)
	}
	committed, err := p.session.End(ctx, try)
	if err == nil && committed != bool(try) {
		return errors.New("the session aborted what was to be committed")
	}
	return err
}

func (p pipeline) step(ctx context.Context, words []string) error {
	switch words[0] {
	case "begin":
		return p.begin(ctx)
	case "send":
		return p.send(ctx, words[1:])
	case "copy":
		count, _ := strconv.Atoi(words[1])
		return p.copy(ctx, count)
	case "commit":
		return p.end(ctx, kgo.TryCommit)
	case "abort":
		return p.end(ctx, kgo.TryAbort)
	}
	return errors.New("what is " + words[0] + "?")
}

func work(arguments []string) {
	say("version", version("github.com/twmb/franz-go"))
	timeout, _ := strconv.Atoi(arguments[3])
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(arguments[0], ",")...),
		kgo.TransactionalID(arguments[1]),
		kgo.TransactionTimeout(time.Duration(timeout) * time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	}
	p := pipeline{target: arguments[2]}
	var err error
	if len(arguments) > 4 {
		options = append(options,
			kgo.ConsumerGroup(arguments[4]),
			kgo.ConsumeTopics(arguments[5]),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.RequireStableFetchOffsets(),
		)
		if p.session, err = kgo.NewGroupTransactSession(options...); err == nil {
			p.client = p.session.Client()
		}
	} else {
		p.client, err = kgo.NewClient(options...)
	}
	if err != nil {
		log.Fatal(err)
	}
	defer p.client.Close()

	asked := bufio.NewScanner(os.Stdin)
	for asked.Scan() {
		words := strings.Split(asked.Text(), " ")
		if err := p.step(context.Background(), words); err != nil {
			say("error", err.Error())
		} else {
			say("done", words[0])
		}
	}
}
