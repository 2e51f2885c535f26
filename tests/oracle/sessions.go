// The area "sessions": incremental fetch sessions (KIP-227), and requests for several partitions.

package main

import (
	"reflect"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type place struct {
	topic     string
	partition int32
}

// places returns n different partitions, some of which do not exist.
func (g *gen) places(n int) []place {
	all := []place{{"$t", 0}, {"$t", 1}, {"$u", 0}}
	if g.one(4) {
		all = append(all, place{"$t", 7}, place{"$no", 0})
	}
	g.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:n]
}

// joined calls `one` for n partitions, and merges the results into a single request.
func (g *gen) joined(n int, one func(place) Step) Step {
	topics := func(s Step) reflect.Value { return reflect.ValueOf(s.Req).Elem().FieldByName("Topics") }
	all := one(place{})
	topics(all).SetLen(0)
	places := g.places(n)
	sort.SliceStable(places, func(i, j int) bool { return places[i].topic < places[j].topic })
	for i, p := range places {
		topic := topics(one(p)).Index(0)
		if i == 0 || p.topic != places[i-1].topic {
			topics(all).Set(reflect.Append(topics(all), topic))
			continue
		}
		partitions := topics(all).Index(topics(all).Len() - 1).FieldByName("Partitions")
		partitions.Set(reflect.AppendSlice(partitions, topic.FieldByName("Partitions")))
	}
	if n > 0 && g.one(12) {
		topics(all).Index(0).FieldByName("Partitions").SetLen(0)
	}
	return all
}

func (g *gen) sessions() []Step {
	out := []Step{create("$t", 2), create("$u", 1)}
	client := fetcher{version: g.version(kmsg.NewPtrFetchRequest(), 7)}
	for len(out) < g.steps {
		n := pick(g, 1, 2, 2, 3, 3, 0)
		switch g.Intn(16) {
		case 0, 1, 2, 3:
			out = append(out, g.joined(n, func(p place) Step {
				b := Batch{Recs: []Rec{{T: 1000, V: ptr("v")}}}
				if g.one(8) {
					b = pick(g, Batch{}, Batch{BadCRC: true}, Batch{Length: -60}, Batch{Attrs: 16}, Batch{Cut: 1})
				}
				return g.produce(p.topic, p.partition, desc(b))
			}))
		case 4:
			out = append(out, g.joined(n, func(p place) Step { return g.deleteRecords(p.topic, p.partition, int64(g.Intn(3)-1)) }))
		case 5:
			out = append(out, g.joined(n, func(p place) Step { return g.listOffsets(p.topic, p.partition, pick(g, int64(-1), -2)) }))
		case 6:
			if g.one(2) {
				out = append(out, Step{Version: 4, Req: &kmsg.DeleteTopicsRequest{TopicNames: []string{"$u"}, TimeoutMillis: 5000}},
					client.next(g), create("$u", 1))
			}
		default:
			out = append(out, client.next(g))
		}
	}
	return out
}

// A fetcher is a client with a fetch session.
type fetcher struct {
	version        int16
	session, epoch int32
}

// next returns the client's next Fetch, which occasionally violates the fetch session protocol.
func (f *fetcher) next(g *gen) Step {
	n := pick(g, 0, 0, 1, 2)
	if f.epoch == 0 || g.one(12) {
		f.epoch, n = 0, pick(g, 1, 2, 2, 3, 3, 0)
	}
	s := g.joined(n, func(p place) Step { return g.fetch(p.topic, p.partition, pick(g, int64(0), 0, 0, 1, 1, 2)) })
	r := s.Req.(*kmsg.FetchRequest)
	r.SessionID, r.SessionEpoch, r.IsolationLevel = f.session, f.epoch, int8(g.Intn(2))
	if f.epoch == 0 {
		s.As = g.label()
		f.session = int32(s.As)
	}
	if g.one(4) {
		r.MaxBytes = 1 // reveals the order in which the session rotates its partitions
	}
	for _, p := range g.places(pick(g, 0, 0, 0, 0, 1, 2)) {
		r.ForgottenTopics = append(r.ForgottenTopics,
			kmsg.FetchRequestForgottenTopic{Topic: p.topic, TopicID: named(p.topic), Partitions: []int32{p.partition}})
	}
	if !g.one(20) {
		s.Version = f.version
	}
	if f.epoch > 0 && g.one(10) {
		r.SessionID, r.SessionEpoch = pick(g, f.session, f.session, 0, 999), pick(g, -1, -2, f.epoch+1)
	} else {
		f.epoch++
	}
	return s
}
