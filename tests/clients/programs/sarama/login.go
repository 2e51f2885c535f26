package main

import (
	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
	"kaas.tests/driver"
)

func logIn(config *sarama.Config, login driver.Login) {
	if login.CA != "" {
		config.Net.TLS.Enable, config.Net.TLS.Config = true, login.TLS()
	}
	sasl := &config.Net.SASL
	sasl.Enable, sasl.Mechanism = login.Mechanism != "", sarama.SASLMechanism(login.Mechanism)
	sasl.User, sasl.Password, sasl.TokenProvider = login.User, login.Password, givenToken(login.Password)
	hashes := map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &conversation{hash: hashes[login.Mechanism]} }
}

type givenToken string

func (token givenToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(token)}, nil
}

type conversation struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (c *conversation) Begin(user, password, authorizationID string) error {
	client, err := c.hash.NewClient(user, password, authorizationID)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}
