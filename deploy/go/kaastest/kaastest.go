// Package kaastest starts Kafka-compatible brokers for a test, with "kaas test-broker".
//
// Copy this file into your module, and put kaas on the PATH. With KAAS_TEST_KEEP=1, a failed test keeps its data.
// All clusters of a test binary are separate, but run in one process, which ends with that binary.
package kaastest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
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
	ACLs     []ACL  `json:"acls,omitempty"`
}

// Topic is a topic to create.
type Topic struct {
	Name       string         `json:"name"`
	Partitions int            `json:"partitions,omitempty"`
	Config     map[string]any `json:"config,omitempty"`
}

// ACL allows or denies an operation on one of Topic, Group, TransactionalID and Cluster.
type ACL struct {
	Principal       string `json:"principal"`
	Operation       string `json:"operation"`
	Topic           string `json:"topic,omitempty"`
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactionalId,omitempty"`
	Cluster         bool   `json:"cluster,omitempty"`
	Deny            bool   `json:"deny,omitempty"`
	Prefixed        bool   `json:"prefixed,omitempty"`
}

// Fault says which requests go wrong, and how. What is left out matches all requests, but Error needs API.
// A fault that never fires fails its test.
type Fault struct {
	// API is Kafka's name, such as "Produce", or "Registry" for the schema registry.
	API       string `json:"api,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition *int   `json:"partition,omitempty"`
	Group     string `json:"group,omitempty"`
	ClientID  string `json:"clientId,omitempty"`
	Broker    *int   `json:"broker,omitempty"`
	// Nth is the first of the matching requests to hit, counted from 1. Times is then 1 by default.
	Nth   int `json:"nth,omitempty"`
	Times int `json:"times,omitempty"`
	// Error is Kafka's name. The request has no effect, unless Applied is set.
	Error        string `json:"error,omitempty"`
	Applied      bool   `json:"applied,omitempty"`
	DelayMs      int    `json:"delayMs,omitempty"`
	LoseResponse bool   `json:"loseResponse,omitempty"`
	// Evict names a group, whose member is evicted just before the request is handled.
	Evict string `json:"evict,omitempty"`
	// Status is the HTTP status with which the registry answers.
	Status int `json:"status,omitempty"`
}

// Hold says which requests are stopped. Its fields are those of Fault, but Times is 1 by default.
type Hold struct {
	API       string `json:"api,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition *int   `json:"partition,omitempty"`
	Group     string `json:"group,omitempty"`
	ClientID  string `json:"clientId,omitempty"`
	Broker    *int   `json:"broker,omitempty"`
	Nth       int    `json:"nth,omitempty"`
	Times     int    `json:"times,omitempty"`
}

// Message is a record to produce. Key and Value are a string, a []byte, nil, or anything that marshals to JSON.
type Message struct {
	Key       any               `json:"key"`
	Value     any               `json:"value"`
	Headers   map[string]string `json:"headers,omitempty"`
	Partition *int              `json:"partition,omitempty"`
	// Timestamp is in milliseconds since 1970.
	Timestamp int64 `json:"timestamp,omitempty"`
}

// Record is a stored record.
type Record struct {
	Partition int
	Offset    int64
	// Timestamp is in milliseconds since 1970.
	Timestamp int64
	// Key and Value are text, and JSON if they have a schema.
	Key, Value string
	// KeyBytes and ValueBytes are as stored, and nil for null.
	KeyBytes, ValueBytes []byte
	Headers              map[string]string
}

// Assignment says which consumers to wait for. What is left out matches all, and Members is 1 by default.
type Assignment struct {
	Group   string `json:"group,omitempty"`
	Topic   string `json:"topic,omitempty"`
	Members int    `json:"members,omitempty"`
}

// Member is a consumer in a group.
type Member struct {
	Group, Member, ClientID string
	Partitions              []TopicPartition
}

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int
}

// Kaas is a running cluster. Its methods return when they have taken effect, and can be called concurrently.
// An error ends the test that was given to Start or With, so a subtest needs With.
type Kaas struct {
	// Brokers has HOST:PORT by node id, and Bootstrap the same with commas.
	Brokers     []string
	Bootstrap   string
	RegistryURL string
	DataFolder  string
	// CAFile is the PEM file that clients must trust, if a listener has TLS with the generated certificate.
	CAFile string

	t         reporter
	process   *process
	cluster   int64
	fixtures  string
	timeoutMs *int64
}

type object = map[string]any

// Start starts brokers, which end with the test.
func Start(t testing.TB, options Options) *Kaas {
	t.Helper()
	opened, err := Open(options)
	if err != nil {
		t.Fatal(err)
	}
	k := opened.With(t)
	t.Cleanup(func() {
		t.Helper()
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		if t.Failed() && os.Getenv("KAAS_TEST_KEEP") != "" {
			t.Logf("kaas has kept the data. To look at it, run: %s", k.Keep())
		}
	})
	return k
}

// Open starts brokers without a test, as in TestMain. Tests use them through With; outside a test, an error panics.
func Open(options Options) (k *Kaas, err error) {
	if options.Fixtures != "" {
		if options.Fixtures, err = filepath.Abs(options.Fixtures); err != nil {
			return nil, err
		}
	}
	k = &Kaas{t: noTest{}, cluster: lastID.Add(1), fixtures: options.Fixtures}
	if k.process, err = sharedProcess(); err != nil {
		return nil, err
	}
	if err = k.process.call(k.cluster, "start", options, k); err != nil {
		return nil, err
	}
	return k, nil
}

// Close ends the brokers and removes their data. It returns an error if a fault has never fired.
func (k *Kaas) Close() error { return k.process.call(k.cluster, "stop", nil, nil) }

// With returns the same cluster for another test or subtest, which an error of a call then ends.
func (k *Kaas) With(t testing.TB) *Kaas {
	// Go does not note what TestMain opens, so this cannot be left to Open.
	if k.fixtures != "" {
		showToTestCache(k.fixtures)
	}
	bound := *k
	bound.t = t
	return &bound
}

// Within returns the same cluster with another timeout for its waits than 30 seconds.
func (k *Kaas) Within(timeout time.Duration) *Kaas {
	limited, ms := *k, timeout.Milliseconds()
	limited.timeoutMs = &ms
	return &limited
}

// Clear removes all records and faults. It keeps connections, members, topics, ACLs and schema IDs.
func (k *Kaas) Clear() { k.t.Helper(); k.call("clear", nil, nil) }

// Reset returns to the state after Start, at the same addresses.
func (k *Kaas) Reset() { k.t.Helper(); k.call("reset", nil, nil) }

// CreateTopic adds a topic.
func (k *Kaas) CreateTopic(topic Topic) { k.t.Helper(); k.call("createTopic", topic, nil) }

// Produce writes records, encoded with the topic's schema if it has one. No fault hits them.
func (k *Kaas) Produce(topic string, messages ...Message) {
	k.t.Helper()
	records := make([]Message, len(messages))
	for at, message := range messages {
		message.Key, message.Value = markBytes(message.Key), markBytes(message.Value)
		records[at] = message
	}
	k.call("produce", object{"topic": topic, "records": records}, nil)
}

// Records returns a topic's committed records, by partition and offset.
func (k *Kaas) Records(topic string) (records []Record) {
	k.t.Helper()
	k.call("records", object{"topic": topic, "timeoutMs": k.timeoutMs}, &records)
	return records
}

// WaitForRecords is like Records, but waits until there are at least so many.
func (k *Kaas) WaitForRecords(topic string, count int) (records []Record) {
	k.t.Helper()
	k.call("records", object{"topic": topic, "count": count, "timeoutMs": k.timeoutMs}, &records)
	return records
}

// WaitForAssignment returns when a record that is sent next will be read.
func (k *Kaas) WaitForAssignment(assignment Assignment) (members []Member) {
	k.t.Helper()
	k.call("waitForAssignment", struct {
		Assignment
		TimeoutMs *int64 `json:"timeoutMs"`
	}{assignment, k.timeoutMs}, &members)
	return members
}

// WaitUntilIdle returns when each group with members has committed everything, and no transaction is open.
func (k *Kaas) WaitUntilIdle() {
	k.t.Helper()
	k.call("waitUntilIdle", object{"timeoutMs": k.timeoutMs}, nil)
}

// AddFault makes requests go wrong.
func (k *Kaas) AddFault(fault Fault) { k.t.Helper(); k.call("addFault", fault, nil) }

// ClearFaults ends all faults.
func (k *Kaas) ClearFaults() { k.t.Helper(); k.call("clearFaults", nil, nil) }

// CheckFaults fails the test if a fault or a hold has never fired. So do Clear, Reset and the test's end.
func (k *Kaas) CheckFaults() { k.t.Helper(); k.call("checkFaults", nil, nil) }

// Hold stops requests before they have any effect, until Release. It returns a number that names the hold.
func (k *Kaas) Hold(hold Hold) (id int) {
	k.t.Helper()
	k.call("hold", hold, &id)
	return id
}

// WaitForHold returns when a request has been stopped by each of these holds, or by default by all.
func (k *Kaas) WaitForHold(holds ...int) {
	k.t.Helper()
	for _, hold := range orAll(holds) {
		k.call("waitForHold", object{"hold": hold, "timeoutMs": k.timeoutMs}, nil)
	}
}

// Release ends these holds, or by default all, and lets their requests go on.
func (k *Kaas) Release(holds ...int) {
	k.t.Helper()
	for _, hold := range orAll(holds) {
		k.call("release", object{"hold": hold}, nil)
	}
}

// Evict removes a member from its group, and returns its ID. The member is a member ID, a client ID, or "" if the
// group has only one.
func (k *Kaas) Evict(group, member string) (id string) {
	k.t.Helper()
	k.call("evict", struct {
		Group  string `json:"group"`
		Member string `json:"member,omitempty"`
	}{group, member}, &id)
	return id
}

// EachFailure runs body once, and then again with one failure at each write, commit and end of a transaction of that
// run. Each run is a subtest, and begins with Clear. The first that fails ends the test, and prints its fault.
func (k *Kaas) EachFailure(t *testing.T, body func(t *testing.T, kaas *Kaas)) {
	t.Helper()
	search := k.With(t)
	search.call("beginSearch", nil, nil)
	for t.Run("run", func(t *testing.T) { body(t, k.With(t)) }) {
		var rule json.RawMessage
		if search.call("nextFailure", nil, &rule); string(rule) == "null" {
			return
		}
	}
	var report string
	search.call("endSearch", object{"language": "go"}, &report)
	t.Fatal(report)
}

// RefuseWrites answers producers with an error that they retry, until AcceptWrites. The topic "" means all.
func (k *Kaas) RefuseWrites(topic string) {
	k.t.Helper()
	k.call("refuseWrites", Fault{Topic: topic}, nil)
}

// AcceptWrites ends all faults of Produce.
func (k *Kaas) AcceptWrites() { k.t.Helper(); k.call("acceptWrites", nil, nil) }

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
	if err := k.process.call(k.cluster, method, params, result); err != nil {
		k.t.Fatal(err)
	}
}

// reporter is the part of testing.TB that calls need.
type reporter interface {
	Helper()
	Fatal(args ...any)
}

// noTest stands for the test of a cluster from Open.
type noTest struct{}

func (noTest) Helper()           {}
func (noTest) Fatal(args ...any) { panic(fmt.Sprint(args...)) }

// markBytes keeps bytes apart from text, since both marshal to a string.
func markBytes(data any) any {
	if raw, ok := data.([]byte); ok && raw != nil {
		return object{"base64": raw}
	}
	return data
}

// orAll returns the values of the parameter "hold", in which null means all.
func orAll(holds []int) (values []any) {
	if len(holds) == 0 {
		return []any{nil}
	}
	for _, hold := range holds {
		values = append(values, hold)
	}
	return values
}

// showToTestCache opens everything under a path. "go test" repeats a cached result until a file changes that the
// test's own process has opened, and the fixtures are read by kaas, which also reports any error.
func showToTestCache(path string) {
	entries, _ := os.ReadDir(path)
	for _, entry := range entries {
		showToTestCache(filepath.Join(path, entry.Name()))
	}
}

const howToInstall = `kaas is not on the PATH. Install it from its git URL, with Python or with Node.js:
	pip install git+https://HOST/kaas.git
	npm install --global --install-links --allow-git=root git+https://HOST/kaas.git
Or run "deno task compile" in a clone, and put the executable on the PATH`

var (
	// lastID numbers both clusters and calls.
	lastID atomic.Int64
	// The process outlives the test that starts it, so it must not take over a folder from that test's Chdir.
	packageFolder, _ = os.Getwd()

	starting sync.Mutex
	shared   *process
)

// process is a running "kaas test-broker". It ends when its stdin closes, which the end of the test binary does.
type process struct {
	writing sync.Mutex
	stdin   io.Writer
	// waiting has a chan answer for the ID of each open call.
	waiting sync.Map
	// ended is closed once cause is set.
	ended chan struct{}
	cause error
}

type answer struct {
	ID     int64
	Result json.RawMessage
	Error  string
}

// sharedProcess starts the process on first use, and again if it has died.
func sharedProcess() (*process, error) {
	starting.Lock()
	defer starting.Unlock()
	if shared != nil {
		select {
		case <-shared.ended:
		default:
			return shared, nil
		}
	}
	command := exec.Command("kaas", "test-broker")
	// "go test" would wait for a process that holds the test's own stderr.
	var stderr bytes.Buffer
	command.Dir, command.Stderr = packageFolder, &stderr
	stdin, inErr := command.StdinPipe()
	stdout, outErr := command.StdoutPipe()
	if err := errors.Join(inErr, outErr, command.Start()); errors.Is(err, exec.ErrNotFound) {
		return nil, errors.New(howToInstall)
	} else if err != nil {
		return nil, fmt.Errorf("kaas test-broker: %w", err)
	}
	p := &process{stdin: stdin, ended: make(chan struct{})}
	go func() {
		err := errors.Join(p.deliver(stdout), stdin.Close(), command.Wait())
		p.cause = fmt.Errorf("kaas test-broker ended unexpectedly: %w\n%s", err, &stderr)
		close(p.ended)
	}()
	shared = p
	return p, nil
}

// deliver hands each answer to its call. They come as the calls finish, not in order.
func (p *process) deliver(stdout io.Reader) error {
	for answers := json.NewDecoder(stdout); ; {
		var next answer
		if err := answers.Decode(&next); err != nil {
			return err
		}
		caller, ok := p.waiting.LoadAndDelete(next.ID)
		if !ok {
			return fmt.Errorf("an answer to no call: %s", next.Error)
		}
		caller.(chan answer) <- next
	}
}

func (p *process) call(cluster int64, method string, params, result any) error {
	id, answered := lastID.Add(1), make(chan answer, 1)
	line, err := json.Marshal(object{"id": id, "cluster": cluster, "method": method, "params": params})
	if err != nil {
		return fmt.Errorf("kaas: %s: %w", method, err)
	}
	p.waiting.Store(id, answered)
	p.writing.Lock()
	// A write fails only if the process has ended, and cause then says more.
	_, _ = p.stdin.Write(append(line, '\n'))
	p.writing.Unlock()
	select {
	case <-p.ended:
		return p.cause
	case got := <-answered:
		if got.Error != "" {
			return fmt.Errorf("kaas: %s", got.Error)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(got.Result, result)
	}
}
