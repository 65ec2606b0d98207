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

	"github.com/IBM/sarama"
)

// What a group's member read, and the session in which it did.
type read struct {
	message *sarama.ConsumerMessage
	session sarama.ConsumerGroupSession
}

// The library hands over records when it has them. Here they wait until they are asked for.
type source chan read

func (s source) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (s source) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (s source) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		select {
		case s <- read{message, session}:
		case <-session.Context().Done():
			return nil
		}
	}
	return nil
}

type pipeline struct {
	brokers []string
	config  *sarama.Config
	// Made by the first transaction, since it fences others at once.
	producer sarama.SyncProducer
	source   source
	group    string
	target   string
}

func (p *pipeline) begin() (err error) {
	if p.producer == nil {
		if p.producer, err = sarama.NewSyncProducer(p.brokers, p.config); err != nil {
			return err
		}
	}
	return p.producer.BeginTxn()
}

func (p *pipeline) send(values []string) error {
	messages := []*sarama.ProducerMessage{}
	for _, value := range values {
		number, _ := strconv.Atoi(value)
		messages = append(messages, &sarama.ProducerMessage{Topic: p.target, Partition: int32(number % 2), Value: sarama.StringEncoder(value)})
	}
	return p.producer.SendMessages(messages)
}

func (p *pipeline) copy(count int) error {
	values := []string{}
	var last read
	for len(values) < count {
		last = <-p.source
		values = append(values, string(last.message.Value))
	}
	if err := p.send(values); err != nil {
		return err
	}
	member := sarama.NewConsumerGroupMetadataFromSession(last.session, p.group, nil)
	return p.producer.AddMessageToTxnWithGroupMetadata(last.message, member, nil)
}

func (p *pipeline) step(words []string) error {
	switch words[0] {
	case "begin":
		return p.begin()
	case "send":
		return p.send(words[1:])
	case "copy":
		count, _ := strconv.Atoi(words[1])
		return p.copy(count)
	case "commit":
		return p.producer.CommitTxn()
	case "abort":
		return p.producer.AbortTxn()
	}
	return errors.New("what is " + words[0] + "?")
}

func work(arguments []string) {
	say("version", version("github.com/IBM/sarama"))
	sarama.Logger = log.New(os.Stderr, "", log.LstdFlags)
	config := sarama.NewConfig()
	timeout, _ := strconv.Atoi(arguments[3])
	config.Producer.Transaction.ID = arguments[1]
	config.Producer.Transaction.Timeout = time.Duration(timeout) * time.Millisecond
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	config.Net.MaxOpenRequests = 1
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	p := pipeline{brokers: strings.Split(arguments[0], ","), config: config, target: arguments[2]}
	if len(arguments) > 4 {
		p.group, p.source = arguments[4], make(source)
		consumer, err := sarama.NewConsumerGroup(p.brokers, p.group, config)
		if err != nil {
			log.Fatal(err)
		}
		defer consumer.Close()
		go func() {
			for !errors.Is(consumer.Consume(context.Background(), arguments[5:], p.source), sarama.ErrClosedConsumerGroup) {
			}
		}()
	}

	asked := bufio.NewScanner(os.Stdin)
	for asked.Scan() {
		words := strings.Split(asked.Text(), " ")
		if err := p.step(words); err != nil {
			say("error", err.Error())
		} else {
			say("done", words[0])
		}
	}
}
