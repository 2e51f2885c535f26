// Helpers for the script generators of all areas.

package main

import (
	"math/rand"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A gen generates scripts from a seed. A script must not depend on the servers' responses.
type gen struct {
	*rand.Rand
	servers [2]*server
	steps   int
	labels  int
}

func (g *gen) label() int { g.labels++; return g.labels }

// one returns true with probability 1/n.
func (g *gen) one(n int) bool { return g.Intn(n) == 0 }

func pick[T any](g *gen, of ...T) T { return of[g.Intn(len(of))] }

// version picks an API version that both servers and this tool support, with a bias to the newest.
func (g *gen) version(r kmsg.Request, least int16) int16 {
	a, b := g.servers[0].versions[r.Key()], g.servers[1].versions[r.Key()]
	lo, hi := max(a[0], b[0], least), min(a[1], b[1], r.MaxVersion())
	if hi <= lo || g.one(4) {
		return max(lo, hi)
	}
	return lo + int16(g.Intn(int(hi-lo)+1))
}

func (g *gen) step(r kmsg.Request, least int16) Step {
	return Step{Version: g.version(r, least), Req: r}
}

func ptr[T any](v T) *T { return &v }

// create returns a CreateTopics step. `configs` alternates names and values.
func create(name string, partitions int32, configs ...string) Step {
	r := kmsg.NewPtrCreateTopicsRequest()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, 1
	for i := 0; i < len(configs); i += 2 {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = configs[i], &configs[i+1]
		t.Configs = append(t.Configs, c)
	}
	r.Topics, r.TimeoutMillis = append(r.Topics, t), 10000
	return Step{Version: 4, Req: r} // later versions list every setting in the answer
}
