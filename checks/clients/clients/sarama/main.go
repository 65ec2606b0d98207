// A member of a group, with sarama. What it is asked and what it says is written down in ../../clients.py.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

func say(what string, value any) {
	line, _ := json.Marshal(map[string]any{what: value})
	fmt.Println(string(line))
}

func version(path string) string {
	build, _ := debug.ReadBuildInfo()
	for _, module := range build.Deps {
		if module.Path == path {
			return strings.TrimPrefix(module.Version, "v")
		}
	}
	return "unknown"
}

type member struct{ topic string }

func (m member) Setup(session sarama.ConsumerGroupSession) error {
	say("assigned", append([]int32{}, session.Claims()[m.topic]...))
	return nil
}

func (m member) Cleanup(session sarama.ConsumerGroupSession) error {
	say("revoked", append([]int32{}, session.Claims()[m.topic]...))
	return nil
}

func (m member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		read := []string{string(message.Value)}
		for len(claim.Messages()) > 0 {
			next, isOpen := <-claim.Messages()
			if !isOpen {
				break
			}
			message = next
			read = append(read, string(message.Value))
		}
		say("read", read)
		session.MarkMessage(message, "")
		session.Commit()
	}
	return nil
}

func main() {
	if os.Args[1] == "pipeline" {
		work(os.Args[2:])
		return
	}
	bootstrap, group, topic := os.Args[1], os.Args[2], os.Args[3]
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	say("version", version("github.com/IBM/sarama"))

	sarama.Logger = log.New(os.Stderr, "", log.LstdFlags)
	config := sarama.NewConfig()
	secure(config)
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Session.Timeout = 30 * time.Second
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	if len(os.Args) > 5 {
		config.Consumer.Group.InstanceId = os.Args[5]
	}
	consumer, err := sarama.NewConsumerGroup(strings.Split(bootstrap, ","), group, config)
	if err != nil {
		log.Fatal(err)
	}
	for ctx.Err() == nil {
		if err := consumer.Consume(ctx, []string{topic}, member{topic}); err != nil && !errors.Is(err, context.Canceled) {
			log.Print(err)
			time.Sleep(200 * time.Millisecond)
		}
	}
	if err := consumer.Close(); err != nil {
		log.Fatal(err)
	}
}
