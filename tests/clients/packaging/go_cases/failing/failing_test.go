// Tests that must fail, each in its own way. adapters_test.ts reads their output.
package failing

import (
	"testing"
	"time"

	"example.com/shop/kaastest"
)

func TestUnfired(t *testing.T) {
	kaastest.Start(t, kaastest.Options{}).AddFault(kaastest.Fault{API: "Produce", Topic: "invoice", LoseResponse: true})
}

func TestSubtests(t *testing.T) {
	kaas := kaastest.Start(t, kaastest.Options{Topics: []kaastest.Topic{{Name: "orders"}}})
	t.Run("wrong", func(t *testing.T) { kaas.With(t).CrashBroker(7) })
	t.Run("late", func(t *testing.T) {
		t.Parallel()
		kaas.With(t).Within(time.Millisecond).WaitForRecords("orders", 1)
	})
	t.Run("right", func(t *testing.T) { kaas.With(t).CreateTopic(kaastest.Topic{Name: "invoices"}) })
}
