// Package kaastest starts Kafka-compatible brokers for a test, with "kaas test-broker".
//
// Copy this file into your module, and put kaas on the PATH. With KAAS_TEST_KEEP=1, a failed test keeps its data.
package kaastest

import (
	"encoding/json"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"
)

// Options is the state in which the brokers start, and to which Reset returns.
type Options struct {
	Brokers  int            `json:"brokers,omitempty"`
	Topics   []Topic        `json:"topics,omitempty"`
	Settings map[string]any `json:"settings,omitempty"`
	// Fixtures is a folder with topics.json, TOPIC.jsonl and schemas/SUBJECT.avsc.
	Fixtures string `json:"fixtures,omitempty"`
}

// Topic is a topic to create.
type Topic struct {
	Name       string         `json:"name"`
	Partitions int            `json:"partitions,omitempty"`
	Config     map[string]any `json:"config,omitempty"`
}

// Fault says which requests go wrong, and how. What is left out matches all requests, but Error needs API.
type Fault struct {
	// API is Kafka's name, such as "Produce".
	API    string `json:"api,omitempty"`
	Topic  string `json:"topic,omitempty"`
	Broker *int   `json:"broker,omitempty"`
	Times  int    `json:"times,omitempty"`
	// Error is Kafka's name. The request has no effect, unless Applied is set.
	Error        string `json:"error,omitempty"`
	Applied      bool   `json:"applied,omitempty"`
	DelayMs      int    `json:"delayMs,omitempty"`
	LoseResponse bool   `json:"loseResponse,omitempty"`
}

// Kaas is a running cluster. Its methods return when they have taken effect, and fail the test on an error.
type Kaas struct {
	// Brokers has HOST:PORT by node id, and Bootstrap the same with commas.
	Brokers     []string
	Bootstrap   string
	RegistryURL string
	DataFolder  string

	t       testing.TB
	calling sync.Mutex
	calls   *json.Encoder
	answers *json.Decoder
}

type object = map[string]any

// Start starts brokers, which end with the test.
func Start(t testing.TB, options Options) *Kaas {
	t.Helper()
	process := exec.Command("kaas", "test-broker")
	process.Stderr = os.Stderr
	stdin, err := process.StdinPipe()
	check(t, err)
	stdout, err := process.StdoutPipe()
	check(t, err)
	check(t, process.Start())
	t.Cleanup(func() {
		check(t, stdin.Close())
		check(t, process.Wait())
	})
	k := &Kaas{t: t, calls: json.NewEncoder(stdin), answers: json.NewDecoder(stdout)}
	k.call("start", options, k)
	t.Cleanup(func() {
		if t.Failed() && os.Getenv("KAAS_TEST_KEEP") != "" {
			t.Logf("kaas has kept the data. To look at it, run: %s", k.Keep())
		}
	})
	return k
}

// Reset returns to the state after Start, at the same addresses.
func (k *Kaas) Reset() { k.t.Helper(); k.call("reset", nil, nil) }

// CreateTopic adds a topic.
func (k *Kaas) CreateTopic(topic Topic) { k.t.Helper(); k.call("createTopic", topic, nil) }

// AddFault makes requests go wrong.
func (k *Kaas) AddFault(fault Fault) { k.t.Helper(); k.call("addFault", fault, nil) }

// ClearFaults ends all faults.
func (k *Kaas) ClearFaults() { k.t.Helper(); k.call("clearFaults", nil, nil) }

// DropConnections closes all connections, without answering the requests in flight.
func (k *Kaas) DropConnections() { k.t.Helper(); k.call("dropConnections", nil, nil) }

// StopBroker shuts a broker down, which hands its partitions to the others.
func (k *Kaas) StopBroker(id int) { k.t.Helper(); k.call("stopBroker", object{"broker": id}, nil) }

// CrashBroker ends a broker as SIGKILL would.
func (k *Kaas) CrashBroker(id int) { k.t.Helper(); k.call("crashBroker", object{"broker": id}, nil) }

// StartBroker starts a broker again at its address.
func (k *Kaas) StartBroker(id int) { k.t.Helper(); k.call("startBroker", object{"broker": id}, nil) }

// LeaderOf returns the node id of a partition's leader, and waits for a failover.
func (k *Kaas) LeaderOf(topic string, partition int) (id int) {
	k.t.Helper()
	k.call("leaderOf", object{"topic": topic, "partition": partition}, &id)
	return id
}

// MovePartition gives a partition to a broker.
func (k *Kaas) MovePartition(topic string, partition, to int) {
	k.t.Helper()
	k.call("movePartition", object{"topic": topic, "partition": partition, "to": to}, nil)
}

// AdvanceClock sets the brokers' clock ahead, and applies retention and compaction.
func (k *Kaas) AdvanceClock(by time.Duration) {
	k.t.Helper()
	k.call("advanceClock", object{"ms": by.Milliseconds()}, nil)
}

// Keep copies the data into a folder that stays, and returns the command that opens it in the console.
func (k *Kaas) Keep() string {
	k.t.Helper()
	var kept struct{ Command string }
	k.call("keep", nil, &kept)
	return kept.Command
}

// Logs returns the last megabyte of the brokers' log.
func (k *Kaas) Logs() (log string) {
	k.t.Helper()
	k.call("logs", nil, &log)
	return log
}

func (k *Kaas) call(method string, params, result any) {
	k.t.Helper()
	k.calling.Lock()
	defer k.calling.Unlock()
	check(k.t, k.calls.Encode(object{"method": method, "params": params}))
	answer := struct {
		Result any
		Error  string
	}{Result: result}
	check(k.t, k.answers.Decode(&answer))
	if answer.Error != "" {
		k.t.Fatalf("kaas: %s", answer.Error)
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("kaas test-broker: %v", err)
	}
}
