// The areas "streams" and "sharers": the members of streams groups and share groups, and the other requests for groups.
// Assignors have a choice among equal members, so several members get only one task or partition.

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	topology    = kmsg.StreamsGroupHeartbeatRequestTopology
	subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartition = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// internalTopics are all that a broker may create for a topology.
var internalTopics = []string{"$log", "$log2", "$re", "$re2"}

// managed begins a script whose members generate their own ids.
func (g *gen) managed(members int) *groupScript {
	s := &groupScript{gen: g, out: []Step{create("$t", 3), create("$u", 1)}}
	for range members {
		m := &member{label: g.label(), isConsumer: true, topics: []string{"$t"}}
		s.rename(m)
		s.members = append(s.members, m)
	}
	return s
}

// mix completes a script with these actions, interleaved with requests meant for other group types.
func (s *groupScript) mix(actions ...func(*member)) []Step {
	stranger := func(*member) {
		m := &member{label: s.label(), isConsumer: s.one(2), topics: []string{"$t"}}
		s.rename(m)
		s.isCareful = true
		for _, act := range []func(*member){s.join, s.sync, s.heartbeat, s.leave} {
			act(m)
		}
		s.isCareful = false
	}
	others := []func(*member){s.commitOffsets, s.commitOffsets, s.fetchOffsets, s.transact, s.describe, s.list, s.delete, stranger}
	for end := len(s.out) + s.steps; len(s.out) < end; {
		pick(s.gen, pick(s.gen, actions, actions, actions, others)...)(pick(s.gen, s.members...))
	}
	return s.out
}

func (g *gen) streams() []Step {
	s := g.managed(pick(g, 1, 2))
	shape := g.topology()
	if len(s.members) > 1 {
		shape = topology{Epoch: 1, Subtopologies: []subtopology{
			{SubtopologyID: "0", SourceTopics: []string{"$u"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "$log"}}}}}
		s.out = append(s.out, create("$log", 1))
	}
	setting := pick(g, [2]string{"num.standby.replicas", "1"}, [2]string{"num.standby.replicas", "2"}, [2]string{"num.standby.replicas", "0"},
		[2]string{"task.offset.interval.ms", "20000"}, [2]string{"acceptable.recovery.lag", "5"},
		[2]string{"rack.aware.assignment.tags", "zone"}, [2]string{"heartbeat.interval.ms", "6000"}, [2]string{"initial.rebalance.delay.ms", "600000"})
	s.out = append([]Step{configureGroup("streams."+setting[0], setting[1])}, s.out...)
	for i, m := range s.members {
		if g.one(3) {
			m.instance = ptr(fmt.Sprint("i", i))
		}
	}
	beat := func(m *member) { s.streamsHeartbeat(m, shape) }
	leave := func(m *member) {
		if m.isConsumer = !g.one(6); !m.isConsumer {
			s.leave(m) // as an administrator removes members
		} else if r := s.streamsHeartbeat(m, shape); r.MemberEpoch != 0 {
			if r.MemberEpoch = -1; m.instance != nil && !g.one(4) {
				r.MemberEpoch = -2
			}
		} else {
			return
		}
		m.isConsumer, m.hasJoined = true, false
		if m.instance != nil {
			s.rename(m)
		}
	}
	describe := func(m *member) {
		s.add(m, &kmsg.StreamsGroupDescribeRequest{Groups: s.groupList(), IncludeAuthorizedOperations: g.one(4), IncludeTopologyDescription: g.one(2)}, 0)
	}
	other := func(m *member) {
		if g.one(2) {
			s.out = append(s.out, create(pick(g, "$late", "$late", "$log2", "$re"), pick(g, int32(3), 3, 2)))
			return
		}
		r := &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{TopologyEpoch: pick(g, int32(1), 1, 1, 0, 2)}
		r.Group, r.MemberID, _, _ = s.identity(m)
		r.TopologyDescription.Subtopologies = []kmsg.TopologyDescriptionSubtopology{{SubtopologyID: "0",
			Nodes: []kmsg.TopologyDescriptionNode{{Name: pick(g, "a", "b"), NodeType: 1, SourceTopics: []string{"$t"}}}}}
		s.add(m, r, 0)
	}
	return s.mix(beat, beat, beat, beat, beat, beat, leave, describe, describe, other)
}

// topology returns two subtopologies with a repartitioning between them, joins and stores, and sometimes a flaw.
func (g *gen) topology() topology {
	repartition := func(name string) kmsg.TopicInfo {
		return kmsg.TopicInfo{Topic: name, NumPartitions: pick(g, int32(0), 0, 0, 2, 3)}
	}
	a := subtopology{SubtopologyID: "0", SourceTopics: pick(g, []string{"$t"}, []string{"$t"}, []string{"$t", "$late"}),
		RepartitionSinkTopics: []string{"$re", "$re2"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "$log"}}}
	b := subtopology{SubtopologyID: "1", SourceTopics: []string{"$u"}, RepartitionSourceTopics: []kmsg.TopicInfo{repartition("$re"), repartition("$re2")},
		StateChangelogTopics: []kmsg.TopicInfo{{Topic: "$log2", ReplicationFactor: pick(g, int16(0), 1, -1),
			Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}}}
	b.CopartitionGroups = pick(g, nil, []copartition{{RepartitionSourceTopics: []int16{0, 1}}},
		[]copartition{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}})
	if len(a.SourceTopics) > 1 && g.one(2) {
		a.CopartitionGroups = []copartition{{SourceTopics: []int16{0, 1}}}
	}
	switch g.Intn(24) {
	case 0:
		a.StateChangelogTopics[0].NumPartitions = 3
	case 1:
		a.StateChangelogTopics[0].Topic = pick(g, "", "a b", "__consumer_offsets")
	case 2:
		a.SourceTopicRegex = []string{"x.*"}
	case 3:
		a.RepartitionSinkTopics = nil
	case 4:
		a.SourceTopics, a.CopartitionGroups = nil, nil
	case 5:
		b.StateChangelogTopics[0].ReplicationFactor = 7
	case 6:
		b.CopartitionGroups = []copartition{{SourceTopics: []int16{5}}}
	}
	return topology{Epoch: 1, Subtopologies: []subtopology{a, b}}
}

func (s *groupScript) streamsHeartbeat(m *member, shape topology) *kmsg.StreamsGroupHeartbeatRequest {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = s.identity(m)
	r.EndpointInformationEpoch = -5 // never current, because the servers number these epochs differently
	joins := !m.hasJoined || s.flaw(15)
	if joins {
		r.MemberID, r.InstanceID, r.MemberEpoch, m.hasJoined = m.id, m.instance, 0, true
		r.ProcessID = ptr(pick(s.gen, "p", fmt.Sprint("p", m.label), fmt.Sprint("p", m.label)))
	}
	if joins != s.flaw(20) {
		r.RebalanceTimeoutMillis = memberTimeoutMs
	}
	if joins != s.flaw(20) {
		r.Topology = &shape
		if s.flaw(8) {
			shape.Epoch = pick(s.gen, int32(0), 2)
		}
	}
	if joins || s.one(2) {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	}
	if r.ActiveTasks != nil && !joins && s.one(2) || s.flaw(25) {
		*pick(s.gen, &r.ActiveTasks, &r.StandbyTasks) = []kmsg.TaskIDs{
			{SubtopologyID: pick(s.gen, "0", "0", "0", "x"), Partitions: []int32{pick(s.gen, int32(0), 0, 0, 0, 7, -1)}}}
	}
	switch s.Intn(16) {
	case 0, 1, 2:
		r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "h", Port: uint16(m.label)}
	case 3:
		r.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: pick(s.gen, "a", "b")}}
	case 4:
		r.RackID = ptr(pick(s.gen, "r", "r", ""))
	case 5:
		*pick(s.gen, &r.TaskOffsets, &r.TaskEndOffsets) = []kmsg.TaskOffset{{SubtopologyID: "0", Offset: int64(len(s.out))}}
	case 6:
		r.ShutdownApplication = s.one(2)
	}
	s.add(m, r, 0)
	return r
}

// awaitInternalTopics waits for the topics that servers create after they have reported them as missing.
func (p *pair) awaitInternalTopics(a *answer) {
	const missingInternalTopics = 3
	if a == nil || a.Response == nil || !slices.Contains(valuesOf[int8](a.Response, "StatusCode"), missingInternalTopics) {
		return
	}
	time.Sleep(p.pace.moment)
	p.topics = append(p.topics, internalTopics...)
	for _, topic := range internalTopics {
		if slices.ContainsFunc(p.live(), func(s *session) bool { return len(s.partitions(0, s.in(topic))) > 0 }) {
			for _, s := range p.live() {
				s.ready(s.in(topic))
			}
		}
	}
}

func (g *gen) sharers() []Step {
	s := g.managed(pick(g, 1, 2, 3))
	subscriptions := [][]string{{"$no"}, {"$no", "$none"}}
	if !g.one(4) { // Kafka assigns only partitions whose state it has prepared
		s.out = append(s.out, create("$v", 1), alterStart("$g", "$u", 0, 0), alterStart("$g", "$v", 0, 0))
		if subscriptions = [][]string{{"$u"}, {"$u", "$no"}, {"$u", "$u"}, {"$v"}}; len(s.members) == 1 {
			subscriptions = append(subscriptions, []string{"$u", "$v"})
		}
	}
	beat := func(m *member) {
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, _, r.MemberEpoch = s.identity(m)
		if !m.hasJoined {
			r.MemberEpoch, m.hasJoined = 0, true
		} else if g.one(6) {
			r.MemberEpoch, m.hasJoined = -1, false
		}
		if (r.MemberEpoch == 0) != g.one(6) {
			r.SubscribedTopicNames = pick(g, subscriptions...)
		}
		if g.one(10) {
			r.RackID = ptr(pick(g, "r", "r", ""))
		} else if g.one(20) {
			r.SubscribedTopicNames = []string{}
		}
		s.add(m, r, 1)
	}
	describe := func(m *member) {
		s.add(m, &kmsg.ShareGroupDescribeRequest{GroupIDs: s.groupList(), IncludeAuthorizedOperations: g.one(4)}, 1)
	}
	return s.mix(beat, beat, beat, describe)
}
