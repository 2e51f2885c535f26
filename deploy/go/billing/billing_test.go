package billing

import (
	"flag"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/shop/kaastest"
)

var plantBug = flag.Bool("plant-bug", false, "commit before the write, which TestAnOrderIsBilled does not notice")

// start gives a test a cluster of its own, with a running service.
func start(t *testing.T, brokers int) *kaastest.Kaas {
	t.Parallel()
	kaas := kaastest.Start(t, kaastest.Options{Brokers: brokers, Fixtures: "testdata"})
	service := Service{Brokers: kaas.Brokers, CommitsFirst: *plantBug}
	var running sync.WaitGroup
	running.Go(func() { service.Run(t.Context()) })
	t.Cleanup(running.Wait)
	kaas.WaitForAssignment(kaastest.Assignment{Group: "billing"})
	return kaas
}

func order(key string) kaastest.Message {
	return kaastest.Message{Key: key, Value: map[string]int{"cents": 1999}}
}

func expectInvoices(t *testing.T, kaas *kaastest.Kaas, want ...string) {
	t.Helper()
	kaas.WaitUntilIdle()
	var got []string
	for _, invoice := range kaas.Within(5*time.Second).WaitForRecords("invoices", len(want)) {
		got = append(got, invoice.Key)
	}
	if !slices.Equal(got, want) {
		t.Errorf("invoices for %q, want %q", got, want)
	}
}

// billsAnOrder has a new key for each test, since the service remembers what it has billed.
func billsAnOrder(t *testing.T, kaas *kaastest.Kaas) {
	kaas.Produce("orders", order(t.Name()))
	expectInvoices(t, kaas, t.Name())
}

func TestAnOrderIsBilled(t *testing.T) {
	billsAnOrder(t, start(t, 1))
}

// To see this fail, run: go test -run 'IsBilled$|EachFailure' -plant-bug
func TestEachFailure(t *testing.T) {
	start(t, 1).EachFailure(t, billsAnOrder)
}

func TestARefusedInvoiceIsSentAgain(t *testing.T) {
	kaas := start(t, 1)
	kaas.AddFault(kaastest.Fault{API: "Produce", Topic: "invoices", Times: 2, Error: "UNKNOWN_SERVER_ERROR"})
	billsAnOrder(t, kaas)
}

func TestAnOrderThatComesTwiceIsBilledOnce(t *testing.T) {
	kaas := start(t, 1)
	kaas.Produce("orders", order("order-1"), order("order-1"), order("order-2"))
	expectInvoices(t, kaas, "order-1", "order-2")
}

func TestARebalanceBetweenTheWriteAndTheCommit(t *testing.T) {
	kaas := start(t, 1)
	kaas.Hold(kaastest.Hold{API: "OffsetCommit", Group: "billing"})
	kaas.Produce("orders", order("order-1"))
	kaas.WaitForHold()
	kaas.Evict("billing", "")
	kaas.Release()
	expectInvoices(t, kaas, "order-1")
}

func TestACrashOfTheLeader(t *testing.T) {
	kaas := start(t, 2)
	kaas.Produce("orders", order("order-1"))
	kaas.WaitUntilIdle()
	kaas.CrashBroker(kaas.LeaderOf("invoices", 0))
	kaas.Produce("orders", order("order-2"))
	expectInvoices(t, kaas, "order-1", "order-2")
}
