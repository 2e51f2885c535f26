// What kaastest promises beyond its example.
package calls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/shop/kaastest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func start(t *testing.T, options kaastest.Options) *kaastest.Kaas {
	t.Parallel()
	options.Topics = []kaastest.Topic{{Name: "orders", Partitions: 2}}
	return kaastest.Start(t, options)
}

func connect(t *testing.T, kaas *kaastest.Kaas, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(kaas.Brokers...))...)
	expect(t, err, nil)
	t.Cleanup(client.Close)
	return client
}

func expect(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func TestAConsumerOnLatestLivesThroughClearAndReset(t *testing.T) {
	kaas := start(t, kaastest.Options{})
	client := connect(t, kaas, kgo.ClientID("app"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	members := kaas.WaitForAssignment(kaastest.Assignment{Group: "billing", Topic: "orders", Members: 1})
	partitions := []kaastest.TopicPartition{{Topic: "orders", Partition: 0}, {Topic: "orders", Partition: 1}}
	expect(t, members, []kaastest.Member{{Group: "billing", Member: members[0].Member, ClientID: "app", Partitions: partitions}})

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for round, between := range []func(){kaas.Clear, kaas.Reset, kaas.Reset, kaas.Clear, kaas.CheckFaults} {
		expect(t, len(kaas.Records("orders")), 0)
		kaas.Produce("orders", kaastest.Message{Value: fmt.Sprint(round)})
		var read []*kgo.Record
		// After a reset, a poll can report the lost session instead.
		for len(read) == 0 {
			read = client.PollFetches(ctx).Records()
			expect(t, ctx.Err(), nil)
		}
		expect(t, []any{len(read), string(read[0].Value)}, []any{1, fmt.Sprint(round)})
		expect(t, client.CommitRecords(ctx, read...), nil)
		between()
	}
}

func TestRecordsComeBackAsTheyWereProduced(t *testing.T) {
	kaas := start(t, kaastest.Options{})
	now, headers := time.Now().UnixMilli(), map[string]string{"trace": "7"}
	kaas.Produce("orders",
		kaastest.Message{Key: "a", Value: map[string]int{"cents": 1}, Partition: new(1), Timestamp: now, Headers: headers},
		kaastest.Message{Key: []byte{0, 255}, Partition: new(0)})
	records := kaas.Records("orders")
	expect(t, [][]byte{records[0].KeyBytes, records[0].ValueBytes}, [][]byte{{0, 255}, nil})
	expect(t, records[1], kaastest.Record{
		Partition: 1, Timestamp: now, Headers: headers,
		Key: "a", KeyBytes: []byte("a"), Value: `{"cents":1}`, ValueBytes: []byte(`{"cents":1}`),
	})
}

func TestClustersAreSeparateAndAWaitBlocksNoCall(t *testing.T) {
	for n := range 4 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			kaas := start(t, kaastest.Options{})
			client := connect(t, kaas)
			hold := kaas.Hold(kaastest.Hold{API: "Produce", Topic: "orders"})
			client.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(t.Name())}, nil)
			var records []kaastest.Record
			var waiting sync.WaitGroup
			waiting.Go(func() { records = kaas.WaitForRecords("orders", 1) })
			kaas.WaitForHold(hold)
			expect(t, len(kaas.Records("orders")), 0)
			kaas.Release(hold)
			waiting.Wait()
			expect(t, []any{len(records), records[0].Value}, []any{1, t.Name()})
		})
	}
}

func TestAFaultHitsOnlyItsAim(t *testing.T) {
	kaas := start(t, kaastest.Options{})
	kaas.AddFault(kaastest.Fault{
		API: "Produce", Topic: "orders", Partition: new(0), ClientID: "app", Nth: 2, Error: "INVALID_RECORD",
	})
	var failed []bool
	for _, id := range []string{"app", "other", "app", "app"} {
		client := connect(t, kaas, kgo.ClientID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		failed = append(failed, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr() != nil)
	}
	expect(t, failed, []bool{false, false, true, false})
}

func TestBrokersAndTheClock(t *testing.T) {
	kaas := start(t, kaastest.Options{Brokers: 2})
	kaas.CreateTopic(kaastest.Topic{Name: "brief", Config: map[string]any{"retention.ms": "1h"}})
	kaas.Produce("brief", kaastest.Message{Value: "old"})
	kaas.MovePartition("brief", 0, 1)
	expect(t, kaas.LeaderOf("brief", 0), 1)
	kaas.StopBroker(1)
	expect(t, kaas.LeaderOf("brief", 0), 0)
	kaas.StartBroker(1)
	expect(t, len(kaas.Records("brief")), 1)
	kaas.AdvanceClock(2 * time.Hour)
	expect(t, len(kaas.Records("brief")), 0)
	expect(t, strings.Contains(kaas.Logs(), "nodeId=1"), true)
}

func TestTLSAndACLs(t *testing.T) {
	kaas := start(t, kaastest.Options{
		Settings: map[string]any{
			"listener.security.protocol.map": "PLAINTEXT:SASL_SSL",
			"sasl.enabled.mechanisms":        "PLAIN",
			"sasl.users":                     `user_app="secret"`,
		},
		ACLs: []kaastest.ACL{{Principal: "User:app", Operation: "Write", Topic: "ord", Prefixed: true}},
	})
	pem, err := os.ReadFile(kaas.CAFile)
	expect(t, err, nil)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	kaas.CreateTopic(kaastest.Topic{Name: "secrets"})
	client := connect(t, kaas, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(plain.Auth{User: "app", Pass: "secret"}.AsMechanism()))
	expect(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(), nil)
	expect(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "secrets"}).FirstErr(), kerr.TopicAuthorizationFailed)
}
