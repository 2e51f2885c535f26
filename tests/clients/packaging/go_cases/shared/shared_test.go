// One cluster for all tests of a package. adapters_test.ts changes the fixture to see that go test notices.
package shared

import (
	"log"
	"testing"

	"example.com/shop/kaastest"
)

var shared *kaastest.Kaas

func TestMain(m *testing.M) {
	var err error
	if shared, err = kaastest.Open(kaastest.Options{Fixtures: "testdata"}); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

func TestEachBeginsWithTheFixture(t *testing.T) {
	for _, name := range []string{"first", "second"} {
		t.Run(name, func(t *testing.T) {
			kaas := shared.With(t)
			t.Cleanup(kaas.Clear)
			kaas.Produce("orders", kaastest.Message{Value: name})
			if got := kaas.Records("orders"); len(got) != 2 || got[0].Value != "cheese" || got[1].Value != name {
				t.Errorf("got %+v", got)
			}
		})
	}
}
