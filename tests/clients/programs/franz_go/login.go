package main

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"kaas.tests/driver"
)

func loginOptions(login driver.Login) (options []kgo.Opt) {
	if login.CA != "" {
		options = append(options, kgo.DialTLSConfig(login.TLS()))
	}
	salted := scram.Auth{User: login.User, Pass: login.Password}
	for _, mechanism := range []sasl.Mechanism{
		plain.Auth{User: login.User, Pass: login.Password}.AsMechanism(),
		salted.AsSha256Mechanism(),
		salted.AsSha512Mechanism(),
		oauth.Auth{Token: login.Password}.AsMechanism(),
	} {
		if mechanism.Name() == login.Mechanism {
			options = append(options, kgo.SASL(mechanism))
		}
	}
	return options
}
