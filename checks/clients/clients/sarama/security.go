package main

import (
	"environment"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

type token struct{}

func (token) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: environment.Password}, nil
}

type conversation struct {
	*scram.ClientConversation
}

func (c *conversation) Begin(user, password, as string) error {
	hash := map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}[environment.Mechanism]
	c.ClientConversation = environment.Must(hash.NewClient(user, password, as)).NewConversation()
	return nil
}

func secure(config *sarama.Config) {
	tls, sasl := &config.Net.TLS, &config.Net.SASL
	tls.Config = environment.TLS()
	tls.Enable, sasl.Enable = tls.Config != nil, environment.Mechanism != ""
	sasl.Mechanism, sasl.User, sasl.Password = sarama.SASLMechanism(environment.Mechanism), environment.User, environment.Password
	sasl.TokenProvider = token{}
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &conversation{} }
}
