// Package billing is a small service that writes one invoice for each order.
package billing

import (
	"context"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Service bills orders.
type Service struct {
	Brokers []string
	// CommitsFirst plants a bug that only a failure shows.
	CommitsFirst bool
}

// Run bills orders until ctx ends. After an error it starts again from its last commit, as a restarted process would.
func (s Service) Run(ctx context.Context) {
	// This stands for the service's database.
	billed := map[string]bool{}
	for ctx.Err() == nil {
		if err := s.consume(ctx, billed); ctx.Err() == nil {
			log.Printf("starting again: %v", err)
		}
	}
}

func (s Service) consume(ctx context.Context, billed map[string]bool) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers...), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		for _, order := range client.PollRecords(ctx, 1).Records() {
			if s.CommitsFirst {
				if err := client.CommitRecords(ctx, order); err != nil {
					return err
				}
			}
			if !billed[string(order.Key)] {
				invoice := &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value}
				if err := client.ProduceSync(ctx, invoice).FirstErr(); err != nil {
					return err
				}
				billed[string(order.Key)] = true
			}
			if err := client.CommitRecords(ctx, order); err != nil {
				return err
			}
		}
	}
	return nil
}
