// Restarts between steps. Starting Kafka takes as long as hundreds of scripts, so many scripts share one restart:
// it happens when every worker waits for it or has finished.

package main

import (
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// restarts is the barrier at which the workers meet.
var restarts barrier

// turns is a semaphore that limits concurrent workers, because overloaded brokers would seem not to answer.
var turns = make(chan struct{}, 8)

type barrier struct {
	sync.Mutex
	restart func(signal string)
	running int // workers that neither wait nor have finished
	waiting []chan struct{}
	signal  string // the same in all scripts of a setup
}

// inParallel calls work on n workers, and returns when all have finished.
func inParallel(n int, work func()) {
	restarts.running = n
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			turns <- struct{}{}
			work()
			<-turns
			restarts.Lock()
			defer restarts.Unlock()
			restarts.leave()
		})
	}
	all.Wait()
}

// await returns after the next restart.
func (b *barrier) await(signal string) {
	done := make(chan struct{})
	<-turns
	b.Lock()
	b.signal, b.waiting = signal, append(b.waiting, done)
	b.leave()
	b.Unlock()
	<-done
	turns <- struct{}{}
}

// leave restarts the brokers if the caller was the last running worker. The caller holds the lock.
func (b *barrier) leave() {
	if b.running--; b.running > 0 || len(b.waiting) == 0 {
		return
	}
	b.restart(b.signal)
	for _, done := range b.waiting {
		close(done)
	}
	b.running, b.waiting = len(b.waiting), nil
}

// restartBy returns a function that has the owner of the brokers restart them, by a POST of the signal to url.
func restartBy(url string, servers []*server) func(string) {
	return func(signal string) {
		for _, s := range servers {
			s.swept.Wait()
		}
		time.Sleep(time.Second) // Kafka saves log start offsets only at intervals
		r := must(http.Post(url, "text/plain", strings.NewReader(signal)))
		r.Body.Close()
		if r.StatusCode != http.StatusOK {
			fail("the brokers did not restart: %s", r.Status)
		}
		for _, s := range servers {
			x := newSession(s, "", 0)
			x.wake()
			x.close()
		}
	}
}

func (p *pair) restart(signal string) {
	restarts.await(signal)
	p.waiting = nil
	for _, s := range p.live() {
		s.disconnect()
		for _, topic := range p.topics {
			s.noteEpoch(s.in(topic))
		}
	}
}

// interrupted returns an adaptation that puts a restart into the middle third of a script.
func interrupted(signal string) func(*gen, []Step) []Step {
	return func(g *gen, script []Step) []Step {
		for i, s := range script {
			script[i].Req = clone(reflect.ValueOf(s.Req), "", func(field string, v reflect.Value) {
				if field == "Records" && v.Len() > 0 {
					v.SetBytes(recentProducers(v.Bytes()))
				}
				// Members and transactions must outlast the wait for the other workers.
				if strings.HasSuffix(field, "TimeoutMillis") && field != "TimeoutMillis" && v.Int() >= 10_000 {
					v.SetInt(max(v.Int(), 600_000))
				}
			}).Interface().(kmsg.Request)
		}
		third := len(script) / 3
		script[third+g.Intn(third+1)].After = signal
		return script
	}
}

// recentProducers gives the batches of idempotent producers current timestamps, because Kafka expires producers by
// their timestamps at startup.
func recentProducers(records []byte) []byte {
	var all []Batch
	check(json.Unmarshal(records, &all))
	for _, b := range all {
		if b.Producer != 0 && len(b.Recs) > 0 {
			b.Recs[0].T = now
		}
	}
	return desc(all...)
}

func withoutRestart(script []Step) (out []Step, changed bool) {
	for _, s := range script {
		changed = changed || s.After != ""
		s.After = ""
		out = append(out, s)
	}
	return out, changed
}
