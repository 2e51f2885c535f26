// Package billing is a small service that writes one invoice for each order.
package billing

import (
	"context"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Ledger stands for the service's database, which outlives a restart.
type Ledger struct {
	Billed map[string]bool
	// Missed counts the orders that expired before they were read.
	Missed int64
	next   int64
}

// Service bills the orders of a topic with one partition.
type Service struct {
	*kgo.Client
	ledger *Ledger
}

// New connects a service.
func New(brokers []string, ledger *Ledger) (*Service, error) {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(brokers...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(),
		kgo.MetadataMinAge(100*time.Millisecond),
		// The service retries by itself, so that it can log each failure.
		kgo.DisableIdempotentWrite(),
		kgo.RecordRetries(0),
	)
	return &Service{client, ledger}, err
}

// Step waits for the next order, and bills it.
func (s *Service) Step(ctx context.Context) error {
	var orders []*kgo.Record
	for len(orders) == 0 {
		if orders = s.PollRecords(ctx, 1).Records(); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	order := orders[0]
	s.ledger.Missed += max(0, order.Offset-s.ledger.next)
	s.ledger.next = max(s.ledger.next, order.Offset+1)
	if !s.ledger.Billed[string(order.Key)] {
		if err := s.invoice(ctx, order); err != nil {
			return err
		}
		s.ledger.Billed[string(order.Key)] = true
	}
	if err := s.CommitRecords(ctx, order); err != nil {
		log.Printf("order %s may come again: %v", order.Key, err)
	}
	return nil
}

func (s *Service) invoice(ctx context.Context, order *kgo.Record) error {
	for {
		err := s.ProduceSync(ctx, &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value}).FirstErr()
		if err == nil || ctx.Err() != nil {
			return err
		}
		log.Printf("invoice %s: %v", order.Key, err)
		s.ForceMetadataRefresh()
		time.Sleep(100 * time.Millisecond)
	}
}
