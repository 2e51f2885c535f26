// The area "changes": topics are expanded, deleted and recreated under running consumer, share and streams groups.
// Several assignments are valid, and Kafka does some work in the background, so these scripts compare only the state to
// which a group converges.

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (g *gen) changes() []Step {
	sizes := map[string]int32{"$t": pick(g, int32(1), 2, 3)}
	out := []Step{create("$t", sizes["$t"])}
	topics := pick(g, []string{"$t"}, []string{"$t"}, []string{"$t", "$u"})
	var join func(id string) kmsg.Request
	isQueue := false
	switch g.Intn(3) {
	case 0:
		assignor := pick(g, nil, nil, ptr("range"))
		join = func(id string) kmsg.Request {
			return &kmsg.ConsumerGroupHeartbeatRequest{Group: "$g", MemberID: id, RebalanceTimeoutMillis: memberTimeoutMs,
				SubscribedTopicNames: topics, ServerAssignor: assignor, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
		}
	case 1:
		isQueue = true
		out = append(out, configureGroup("share.auto.offset.reset", pick(g, "latest", "latest", "earliest"), "share.record.lock.duration.ms", "60000"))
		join = func(id string) kmsg.Request {
			return &kmsg.ShareGroupHeartbeatRequest{GroupID: "$g", MemberID: id, SubscribedTopicNames: topics}
		}
	case 2:
		out = append(out, configureGroup("streams.num.standby.replicas", pick(g, "0", "1"), "streams.num.warmup.replicas", "2"))
		usual := subtopology{SubtopologyID: "0", SourceTopics: topics, StateChangelogTopics: pick(g, nil, []kmsg.TopicInfo{{Topic: "$log"}})}
		join = func(id string) kmsg.Request {
			shape, none := topology{Epoch: 1, Subtopologies: []subtopology{usual}}, []kmsg.TaskIDs{}
			switch g.Intn(12) {
			case 0:
				shape.Epoch, shape.Subtopologies[0].SourceTopics = int32(g.Intn(3)), []string{"$u"}
			case 1:
				shape.Subtopologies[0].SourceTopicRegex = []string{"$t.*"}
			}
			return &kmsg.StreamsGroupHeartbeatRequest{Group: "$g", MemberID: id, ProcessID: &id, RebalanceTimeoutMillis: memberTimeoutMs,
				Topology: &shape, ActiveTasks: none, StandbyTasks: none, WarmupTasks: none}
		}
	}
	converge := func(r kmsg.Request) { out = append(out, Step{Converge: true, Version: g.version(r, 1), Req: r}) }
	first, members := join("~0"), []string{"~0"}
	converge(first)
	for start := len(out); len(out) < g.steps; {
		topic, n := pick(g, topics...), g.Intn(8)
		// Add partitions first: a known difference in a new topic would end the script.
		if isQueue && len(out) == start {
			topic, n = "$t", 3
		}
		switch {
		case n < 2:
			members = append(members, fmt.Sprint("~", g.label()))
			converge(join(members[len(members)-1]))
			continue
		case n == 2 && len(members) > 1:
			converge((&runner{}).heartbeat(first, members[0], -1))
			members = members[1:]
			continue
		case sizes[topic] == 0:
			sizes[topic] = pick(g, int32(1), 2, 4)
			out = append(out, create(topic, sizes[topic]))
		case n < 6:
			sizes[topic] += pick(g, int32(1), 2)
			out = append(out, Step{Version: 3, Req: &kmsg.CreatePartitionsRequest{TimeoutMillis: 5000,
				Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: sizes[topic]}}}})
		default:
			out = append(out, Step{Version: 5, Req: &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, TopicNames: []string{topic}}})
			if sizes[topic] = int32(g.Intn(3)); sizes[topic] > 0 {
				out = append(out, create(topic, sizes[topic]))
			}
		}
		last := sizes[topic] - 1
		if isQueue && last >= 0 {
			out = append(out, g.enqueueTo(topic, last))
		}
		converge((&runner{}).heartbeat(first, members[0], lately))
		switch {
		case !isQueue:
			commit := g.commit("$g", topic)
			commit.MemberID, commit.Generation = members[0], lately
			out = append(out, g.offsets("$g", topic), g.step(commit, 9))
		case last >= 0:
			fetch := kmsg.NewPtrShareFetchRequest()
			fetch.GroupID, fetch.MemberID, fetch.MinBytes, fetch.MaxRecords, fetch.BatchSize = ptr("$g"), ptr("$a"), 1, 500, 500
			fetch.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: named(topic), Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: last}}}}
			out = append(out, g.step(fetch, 1))
		}
	}
	return out
}

// A runner is a member that follows its assignments, as a client does.
type runner struct {
	partitions              []kmsg.ConsumerGroupHeartbeatRequestTopic
	active, standby, warmup []kmsg.TaskIDs
	status                  []int8
}

// heartbeat returns a request for the same group as `like`, which reports what the member owns.
func (m *runner) heartbeat(like kmsg.Request, id string, epoch int32) kmsg.Request {
	switch like := like.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return &kmsg.ConsumerGroupHeartbeatRequest{Group: like.Group, MemberID: id, MemberEpoch: epoch, RebalanceTimeoutMillis: -1, Topics: m.partitions}
	case *kmsg.StreamsGroupHeartbeatRequest:
		return &kmsg.StreamsGroupHeartbeatRequest{Group: like.Group, MemberID: id, MemberEpoch: epoch, RebalanceTimeoutMillis: -1,
			ActiveTasks: m.active, StandbyTasks: m.standby, WarmupTasks: m.warmup}
	}
	return &kmsg.ShareGroupHeartbeatRequest{GroupID: like.(*kmsg.ShareGroupHeartbeatRequest).GroupID, MemberID: id, MemberEpoch: epoch}
}

// follow takes the assignment of an answer, if it has one.
func (m *runner) follow(answer kmsg.Response) {
	switch r := answer.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if r.Assignment != nil {
			m.partitions = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			for _, t := range r.Assignment.Topics {
				m.partitions = append(m.partitions, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
			}
		}
	case *kmsg.ShareGroupHeartbeatResponse:
		if r.Assignment != nil {
			m.partitions = nil
			for _, t := range r.Assignment.TopicPartitions {
				m.partitions = append(m.partitions, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
			}
		}
	case *kmsg.StreamsGroupHeartbeatResponse:
		if m.status = valuesOf[int8](r, "StatusCode"); r.ActiveTasks != nil {
			m.active, m.standby, m.warmup = r.ActiveTasks, r.StandbyTasks, r.WarmupTasks
		}
	}
}

func taskNames(role string, tasks []kmsg.TaskIDs) (names []string) {
	for _, t := range tasks {
		for _, index := range t.Partitions {
			names = append(names, fmt.Sprint(role, t.SubtopologyID, "_", index))
		}
	}
	return names
}

// ownership summarizes the union and the balance of the members' assignments. Individual assignments may differ between
// the servers.
func (s *session) ownership(isShared bool) (summary string, hasSecondOwner bool) {
	var owned, rest []string
	var loads []int
	for _, m := range s.runners {
		own := taskNames("", m.active)
		for _, t := range m.partitions {
			name := s.topics[t.TopicID]
			if s.ids[name] != t.TopicID {
				name = "former:" + name
			}
			for _, index := range t.Partitions {
				own = append(own, fmt.Sprint(s.out(name), "/", index))
			}
		}
		owned, loads = append(owned, own...), append(loads, len(own))
		rest = slices.Concat(rest, taskNames("standby:", m.standby), taskNames("warmup:", m.warmup))
		for _, code := range m.status {
			rest = append(rest, fmt.Sprint("status:", code))
		}
	}
	slices.Sort(loads)
	slices.Sort(rest)
	distinct := slices.Compact(slices.Sorted(slices.Values(owned)))
	return fmt.Sprint(strings.Join(append(distinct, rest...), " "), " in loads of ", loads), !isShared && len(distinct) < len(owned)
}

// converge applies a heartbeat response, sends heartbeats for all members until nothing changes for `moment`, and
// returns the outcome.
func (s *session) converge(step Step, answer kmsg.Response, moment time.Duration) string {
	follow := func(id string, answer kmsg.Response) (errorCode int16) {
		if errorCode = valuesOf[int16](answer, "ErrorCode")[0]; errorCode != 0 {
			return errorCode
		}
		if s.runners[id] == nil {
			s.runners[id] = &runner{}
		}
		s.runners[id].follow(answer)
		if s.epochs[id] = valuesOf[int32](answer, "MemberEpoch")[0]; s.epochs[id] < 0 {
			delete(s.runners, id)
		}
		return 0
	}
	req := s.resolve(step.Req)
	errorCode := follow(valuesOf[string](req, "MemberID")[0], answer)
	outcome := ""
	for since, quietRounds := time.Now(), 0; quietRounds < 3 || time.Since(since) < moment; quietRounds++ {
		for _, id := range sorted(s.runners) {
			now, hasSecondOwner := s.ownership(step.is(kmsg.ShareGroupHeartbeat))
			if hasSecondOwner {
				return "(two members own one partition)"
			}
			if now != outcome {
				outcome, since, quietRounds = now, time.Now(), 0
			}
			if code := follow(id, must(s.ask(-1, s.runners[id].heartbeat(req, id, s.epochs[id]), step.Version))); code != 0 {
				return fmt.Sprintf("(a later heartbeat gets error %d)", code)
			}
		}
		time.Sleep(moment / 6)
	}
	return fmt.Sprintf("error %d; %s", errorCode, outcome)
}
