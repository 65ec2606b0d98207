package main

import (
	"environment"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func security() []kgo.Opt {
	options := []kgo.Opt{kgo.DialTLSConfig(environment.TLS())}
	user := scram.Auth{User: environment.User, Pass: environment.Password}
	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: user.User, Pass: user.Pass}.AsMechanism(),
		"SCRAM-SHA-256": user.AsSha256Mechanism(),
		"SCRAM-SHA-512": user.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: user.Pass}.AsMechanism(),
	}
	if mechanism, isSet := mechanisms[environment.Mechanism]; isSet {
		options = append(options, kgo.SASL(mechanism))
	}
	return options
}
