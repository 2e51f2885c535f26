package billing

import (
	"context"
	"os/exec"
	"testing"
	"time"

	"example.com/shop/kaastest"
	"github.com/twmb/franz-go/pkg/kgo"
)

// shop is a cluster whose fixtures have order-1, and a service on it.
type shop struct {
	*kaastest.Kaas
	t       *testing.T
	ledger  *Ledger
	service *Service
}

func open(t *testing.T, brokers int) *shop {
	kaas := kaastest.Start(t, kaastest.Options{Brokers: brokers, Fixtures: "testdata"})
	s := &shop{Kaas: kaas, t: t, ledger: &Ledger{Billed: map[string]bool{}}}
	t.Cleanup(s.stop)
	return s
}

func (s *shop) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) order(key string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers...), kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(100*time.Millisecond))
	s.check(err)
	defer client.Close()
	s.check(client.ProduceSync(s.t.Context(), &kgo.Record{Topic: "orders", Key: []byte(key)}).FirstErr())
}

// read lets the service read so many orders, and starts it if need be.
func (s *shop) read(orders int) {
	s.t.Helper()
	if s.service == nil {
		var err error
		s.service, err = New(s.Brokers, s.ledger)
		s.check(err)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for range orders {
		s.check(s.service.Step(ctx))
	}
}

func (s *shop) stop() {
	if s.service != nil {
		s.service.Close()
		s.service = nil
	}
}

func (s *shop) expectInvoices(want string) {
	s.t.Helper()
	got, err := exec.Command("kaas", "consume", "invoices", "-f", "%k ", "-b", s.Bootstrap).Output()
	s.check(err)
	if string(got) != want+" " {
		s.t.Errorf("invoices for %q, want %q", got, want)
	}
}

func TestRetry(t *testing.T) {
	s := open(t, 1)
	s.AddFault(kaastest.Fault{API: "Produce", Topic: "invoices", Times: 2, Error: "NOT_ENOUGH_REPLICAS"})
	s.read(1)
	s.expectInvoices("order-1")
}

func TestDuplicate(t *testing.T) {
	s := open(t, 1)
	s.AddFault(kaastest.Fault{API: "Produce", Topic: "orders", Times: 1, Error: "REQUEST_TIMED_OUT", Applied: true})
	s.order("order-2")
	s.read(3)
	s.expectInvoices("order-1 order-2")
}

func TestCrashOfTheLeader(t *testing.T) {
	s := open(t, 2)
	s.MovePartition("orders", 0, 0)
	s.MovePartition("invoices", 0, 1)
	s.read(1)
	s.order("order-2")
	s.CrashBroker(1)
	s.read(1)
	s.expectInvoices("order-1 order-2")
}

func TestFailedCommit(t *testing.T) {
	s := open(t, 1)
	s.AddFault(kaastest.Fault{API: "OffsetCommit", Times: 1, Error: "UNKNOWN_SERVER_ERROR"})
	s.read(1)
	s.stop()
	s.read(1)
	s.expectInvoices("order-1")
}

func TestExpiry(t *testing.T) {
	s := open(t, 1)
	s.AdvanceClock(8 * 24 * time.Hour)
	s.order("order-2")
	s.read(1)
	if s.ledger.Missed != 1 {
		t.Errorf("missed %d orders, want 1", s.ledger.Missed)
	}
}
