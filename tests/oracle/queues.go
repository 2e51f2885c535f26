// The area "queues": fetching and acknowledging in share groups (KIP-932), their offsets, and dead letters (KIP-1191).

package main

import (
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// In acknowledgements, offsets near these constants are relative to the first and last offset of the range that the
// member acquired last.
const (
	firstHeld = 1000
	lastHeld  = 2000
)

// finished takes the place of the delivery count of an offset that a member has accepted or rejected.
const finished = math.MaxInt16

// A sharer is a member with a share session.
type sharer struct {
	id    string
	epoch int32
}

// withQueues returns `areas` plus the areas that use ShareFetch. Setups with restarts omit those, because a restart
// ends every share session and record lock.
func withQueues(areas map[string]func(*gen) []Step) map[string]func(*gen) []Step {
	areas = maps.Clone(areas)
	areas["queues"] = (*gen).queues
	areas["changes"] = (*gen).changes
	return areas
}

func (g *gen) queues() []Step {
	settings := []string{"share.auto.offset.reset", pick(g, "earliest", "earliest", "earliest", "latest", "by_duration:PT1H"),
		"share.delivery.count.limit", pick(g, "2", "3", "4", "5"), "share.renew.acknowledge.enable", pick(g, "true", "true", "false"),
		"share.record.lock.duration.ms", "60000"}
	out := []Step{create("$t", 1)}
	hasDeadLetters := g.one(3)
	if hasDeadLetters {
		out = append(out, create("$dead", 1, "errors.deadletterqueue.group.enable", "true"))
		settings = append(settings, "errors.deadletterqueue.topic.name", "$dead", "errors.deadletterqueue.copy.record.enable", pick(g, "true", "false"))
	}
	out = append(out, configureGroup(settings...), g.enqueue(), g.enqueue())
	if g.one(3) {
		return g.shareOffsets(out)
	}
	// Unlike a heartbeat, AlterShareGroupOffsets returns only when Kafka has initialized the group's state.
	out = append(out, alterStart("$g", "$t", 0, pick(g, int64(-1), -1, 0, 1)))
	members := []*sharer{{id: "$a"}, {id: "$b"}}
	for len(out) < g.steps {
		switch m := pick(g, members...); g.Intn(10) {
		case 0, 1:
			out = append(out, g.enqueue())
		case 2:
			out = append(out, g.describeStart("$g", nil))
		case 3, 4, 5:
			out = append(out, m.fetch(g), m.acknowledge(g))
		default:
			out = append(out, m.fetch(g))
		}
	}
	if hasDeadLetters {
		out = append(out, g.listOffsets("$dead", 0, -1))
	}
	return out
}

// shareOffsets continues a script with the requests of an administrator.
func (g *gen) shareOffsets(out []Step) []Step {
	out = append(out, alterStart("$g", "$t", 0, 0))
	for len(out) < g.steps {
		group, topic := pick(g, "$g", "$g", "$g", "$g", "$other", ""), pick(g, "$t", "$t", "$t", "$no")
		partition := pick(g, int32(0), 0, 0, 7)
		switch g.Intn(8) {
		case 0, 1, 2:
			out = append(out, alterStart(group, topic, partition, int64(g.Intn(4)-1)))
		case 3:
			out = append(out, Step{Req: &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}})
		case 4:
			out = append(out, Step{Version: 2, Req: &kmsg.DeleteGroupsRequest{Groups: []string{"$g"}}})
		case 5: // Kafka never answers for a partition that does not exist
			out = append(out, g.describeStart(group, []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}}))
		default:
			out = append(out, g.describeStart(group, nil))
		}
	}
	return out
}

func configureGroup(pairs ...string) Step {
	group := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "$g"}
	for pair := range slices.Chunk(pairs, 2) {
		group.Configs = append(group.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: pair[0], Value: &pair[1]})
	}
	return Step{Version: 1, Req: &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{group}}}
}

func (g *gen) enqueue() Step { return g.enqueueTo("$t", 0) }

func (g *gen) enqueueTo(topic string, partition int32) Step {
	return g.produce(topic, partition, desc(Batch{Recs: slices.Repeat([]Rec{{T: now, V: ptr("v")}}, 1+g.Intn(5))}))
}

func alterStart(group, topic string, partition int32, offset int64) Step {
	return Step{Req: &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: offset}}}}}}
}

func (g *gen) describeStart(group string, topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) Step {
	return g.step(&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group, Topics: topics}}}, 0)
}

// next returns the identity for the member's next request, which now and then is wrong or closes the session.
func (m *sharer) next(g *gen) (id *string, epoch int32) {
	switch g.Intn(30) {
	case 0:
		return pick(g, nil, ptr(""), ptr("$stranger")), 1
	case 1:
		return ptr(m.id), pick(g, m.epoch+1, -2)
	case 2, 3:
		m.epoch = 0
		return ptr(m.id), -1
	}
	m.epoch++
	return ptr(m.id), m.epoch - 1
}

// on moves a step to the member's own connection, because Kafka keeps one share session per connection.
func (m *sharer) on(s Step) Step {
	s.On = int(m.id[1]-'a') + 1
	return s
}

func (m *sharer) fetch(g *gen) Step {
	r := kmsg.NewPtrShareFetchRequest()
	r.GroupID = ptr("$g")
	r.MemberID, r.ShareSessionEpoch = m.next(g)
	r.MinBytes, r.MaxRecords, r.BatchSize = 1, pick(g, int32(1), 2, 3, 500, 500), pick(g, int32(2), 500)
	r.ShareAcquireMode = int8(g.Intn(2))
	own := kmsg.ShareFetchRequestTopicPartition{}
	if r.ShareSessionEpoch != 0 && g.one(3) || g.one(40) {
		for _, b := range g.acknowledgements(1, 1, 3, 0) { // Kafka's fetch would race with a release
			own.AcknowledgementBatches = append(own.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
		}
	}
	if r.ShareSessionEpoch == 0 || own.AcknowledgementBatches != nil || g.one(2) {
		r.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: named("$t"), Partitions: []kmsg.ShareFetchRequestTopicPartition{own}}}
	}
	switch g.Intn(40) {
	case 0:
		r.Topics = append(r.Topics, kmsg.ShareFetchRequestTopic{TopicID: named("$no"), Partitions: []kmsg.ShareFetchRequestTopicPartition{own}})
	case 1:
		r.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: named(pick(g, "$t", "$no")), Partitions: []int32{0}}}
	case 2:
		if r.ShareSessionEpoch == 0 {
			break
		}
		r.IsRenewAck, r.MinBytes, r.MaxBytes, r.MaxRecords = true, 0, 0, pick(g, int32(0), 0, 1)
		return m.on(g.step(r, 2))
	}
	return m.on(g.step(r, 1))
}

func (m *sharer) acknowledge(g *gen) Step {
	r := &kmsg.ShareAcknowledgeRequest{GroupID: ptr("$g"), IsRenewAck: !g.one(4)}
	if r.MemberID, r.ShareSessionEpoch = m.next(g); r.ShareSessionEpoch == 0 {
		m.epoch = 0
	}
	at := place{"$t", 0}
	if g.one(20) {
		at = pick(g, place{"$t", 7}, place{"$no", 0})
	}
	r.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: named(at.topic), Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{
		{Partition: at.partition, AcknowledgementBatches: g.acknowledgements(2, 2, 2, 2, 1, 3, 4, 0)}}}}
	return m.on(g.step(r, 1))
}

type acknowledgement = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func (g *gen) acknowledgements(types ...int8) []acknowledgement {
	of := func(first, last int64, count int) (a acknowledgement) {
		a.FirstOffset, a.LastOffset = first, last
		for range count {
			a.AcknowledgeTypes = append(a.AcknowledgeTypes, pick(g, types...))
		}
		return a
	}
	all, head := of(firstHeld, lastHeld, 1), of(firstHeld, firstHeld, 1)
	if g.one(6) {
		return pick(g, [][]acknowledgement{{all, all}, {of(firstHeld, lastHeld+1, 1)}, {of(firstHeld, lastHeld, 0)}, {of(firstHeld, lastHeld, 2)},
			{of(lastHeld+1, firstHeld, 1)}, {of(0, lastHeld, 1)}, {of(90, 99, 1)}, {{AcknowledgeTypes: []int8{pick(g, int8(-1), 5)}}}}...)
	}
	return pick(g, [][]acknowledgement{{all}, {all}, {all}, {head}, {of(lastHeld, lastHeld, 1)}, {of(firstHeld, firstHeld+1, 2)},
		{head, of(firstHeld+1, lastHeld, 1)}}...)
}

// acquired merges the adjacent acquired ranges of a response, which servers may split anywhere, and records the first
// range.
func (s *session) acquired(req kmsg.Request, r *kmsg.ShareFetchResponse) {
	for _, t := range r.Topics {
		for i, p := range t.Partitions {
			var runs []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord
			for _, run := range p.AcquiredRecords {
				for offset := run.FirstOffset; offset <= run.LastOffset; offset++ {
					s.deliveries[offset] = run.DeliveryCount
				}
				if n := len(runs) - 1; n >= 0 && runs[n].LastOffset+1 == run.FirstOffset && runs[n].DeliveryCount == run.DeliveryCount {
					runs[n].LastOffset = run.LastOffset
				} else {
					runs = append(runs, run)
				}
			}
			if t.Partitions[i].AcquiredRecords = runs; runs != nil {
				s.held[s.in(valuesOf[string](req, "MemberID")[0])] = [2]int64{runs[0].FirstOffset, runs[0].LastOffset}
			}
		}
	}
}

// resolveHeld replaces offsets relative to firstHeld and lastHeld with real offsets, and records those that the request
// accepts or rejects.
func (s *session) resolveHeld(req kmsg.Request) kmsg.Request {
	if !(Step{Req: req}).is(kmsg.ShareFetch, kmsg.ShareAcknowledge) {
		return req
	}
	if r, ok := req.(*kmsg.ShareFetchRequest); ok && !r.IsRenewAck { // without a wait, Kafka often has no records yet
		r.MaxWaitMillis = map[bool]int32{true: 1000, false: 100}[r.ShareSessionEpoch == 0]
	}
	held := s.held[append(valuesOf[string](req, "MemberID"), "")[0]]
	var first, last int64
	return clone(reflect.ValueOf(req), "", func(field string, v reflect.Value) {
		if (field == "FirstOffset" || field == "LastOffset") && v.Int() >= firstHeld {
			v.SetInt(held[min(v.Int()/lastHeld, 1)] + v.Int()%firstHeld)
		}
		const release, renew = 2, 4
		switch {
		case field == "FirstOffset":
			first = v.Int()
		case field == "LastOffset":
			last = v.Int()
		case field == "AcknowledgeTypes" && v.Int() != release && v.Int() != renew:
			for offset := range s.deliveries {
				if offset >= first && offset <= last {
					s.deliveries[offset] = finished
				}
			}
		}
	}).Interface().(kmsg.Request)
}

func (p *pair) deliveryLimit() int16 {
	for _, step := range p.script {
		if r, ok := step.Req.(*kmsg.IncrementalAlterConfigsRequest); ok && len(r.Resources) > 0 {
			for _, c := range r.Resources[0].Configs {
				if c.Name == "share.delivery.count.limit" && c.Value != nil {
					return int16(must(strconv.Atoi(*c.Value)))
				}
			}
		}
	}
	return 5
}
