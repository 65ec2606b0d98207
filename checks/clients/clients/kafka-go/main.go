// A member of a group, with segmentio's kafka-go. What it is asked and what it says is written down in ../../clients.py.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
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

var (
	partition = regexp.MustCompile(`partition:(\d+)`)
	mine      = []int{}
)

// A reader tells which partitions it has in its log, and nowhere else.
func told(format string, arguments ...any) {
	line := fmt.Sprintf(format, arguments...)
	if !strings.HasPrefix(line, "subscribed to") {
		return
	}
	say("revoked", mine)
	mine = []int{}
	for _, match := range partition.FindAllStringSubmatch(line, -1) {
		number, _ := strconv.Atoi(match[1])
		mine = append(mine, number)
	}
	say("assigned", mine)
}

func main() {
	bootstrap, group, topic := os.Args[1], os.Args[2], os.Args[3]
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	say("version", version("github.com/segmentio/kafka-go"))

	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:           strings.Split(bootstrap, ","),
		Dialer:            dialer(),
		GroupID:           group,
		Topic:             topic,
		StartOffset:       kafka.FirstOffset,
		MaxWait:           500 * time.Millisecond,
		SessionTimeout:    10 * time.Second,
		HeartbeatInterval: 500 * time.Millisecond,
		JoinGroupBackoff:  500 * time.Millisecond,
		Logger:            kafka.LoggerFunc(told),
		ErrorLogger:       kafka.LoggerFunc(log.Printf),
	})
	for ctx.Err() == nil {
		message, err := reader.FetchMessage(ctx)
		if err != nil {
			log.Print(err)
			continue
		}
		say("read", []string{string(message.Value)})
		if err := reader.CommitMessages(context.Background(), message); err != nil {
			log.Print(err)
		}
	}
	if err := reader.Close(); err != nil {
		log.Fatal(err)
	}
}
