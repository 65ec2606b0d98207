package main

import (
	"environment"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/plain"
	"github.com/segmentio/kafka-go/sasl/scram"
)

func dialer() *kafka.Dialer {
	user, password := environment.User, environment.Password
	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Mechanism{Username: user, Password: password},
		"SCRAM-SHA-256": environment.Must(scram.Mechanism(scram.SHA256, user, password)),
		"SCRAM-SHA-512": environment.Must(scram.Mechanism(scram.SHA512, user, password)),
	}
	return &kafka.Dialer{Timeout: 10 * time.Second, TLS: environment.TLS(), SASLMechanism: mechanisms[environment.Mechanism]}
}
