// The area "groups": several members, each on its own connection, of one protocol or of both.

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// No member times out during a script.
const memberTimeoutMs = 120_000

type member struct {
	label      int
	id         string
	instance   *string
	isConsumer bool // uses the consumer protocol
	hasJoined  bool
	topics     []string
}

// A groupScript builds a script for the members of one group.
type groupScript struct {
	*gen
	out       []Step
	members   []*member
	isMixed   bool
	isCareful bool // the next steps have no flaws
	producer  int  // the transactional producer's label; 0 before the first transaction
}

func (g *gen) groups() []Step {
	s := &groupScript{gen: g, out: []Step{create("$t", 3), create("$u", 1)}, isMixed: g.one(3)}
	isConsumer := g.one(3)
	for i := range pick(g, 1, 2, 2, 3, 3) {
		m := &member{label: g.label(), isConsumer: isConsumer != (s.isMixed && i == 1), topics: s.subscription()}
		if g.one(3) || s.isMixed && g.one(2) {
			m.instance = ptr(fmt.Sprint("i", i))
		}
		s.rename(m)
		s.members = append(s.members, m)
	}
	actions := []func(*member){s.join, s.join, s.sync, s.heartbeat, s.heartbeat, s.leave, s.restart, s.settle,
		s.commitOffsets, s.commitOffsets, s.fetchOffsets, s.transact, s.describe, s.describe, s.list, s.delete}
	if g.one(2) {
		s.settle(nil)
	}
	for end := len(s.out) + g.steps; len(s.out) < end; {
		pick(g, actions...)(pick(g, s.members...))
	}
	s.describe(s.members[0])
	return s.out
}

func (s *groupScript) add(m *member, r kmsg.Request, least int16) *Step {
	step := s.step(r, least)
	step.On = m.label
	s.out = append(s.out, step)
	return &s.out[len(s.out)-1]
}

// flaw returns true with probability 1/n, but never while isCareful is set.
func (s *groupScript) flaw(n int) bool { return !s.isCareful && s.one(n) }

// rename gives a member the id of a new process. "~" sorts after all generated ids, which matters to the range
// assignor.
func (s *groupScript) rename(m *member) {
	m.id, m.hasJoined = fmt.Sprint("@", m.label), false
	if m.isConsumer {
		m.id = fmt.Sprint("~", s.label())
	}
}

func (s *groupScript) subscription() []string {
	return pick(s.gen, []string{"$t"}, []string{"$t"}, []string{"$t"}, []string{"$t", "$u"}, []string{"$u", "$t", "$t"},
		[]string{"$u"}, []string{"$t", "$no"}, []string{})
}

// identity returns the group, ids and epoch for a member's request. Some are deliberately wrong.
func (s *groupScript) identity(m *member) (group, id string, instance *string, epoch int32) {
	group, id, instance, epoch = "$g", m.id, m.instance, lately
	if s.flaw(20) {
		group = pick(s.gen, "", "$other")
	}
	if s.flaw(12) {
		id = pick(s.gen, "", "~nobody", m.id+"'", pick(s.gen, s.members...).id)
	}
	if s.flaw(12) {
		instance = pick(s.gen, nil, ptr(""), ptr(" "), ptr("i0"), ptr("i1"))
	}
	if s.flaw(7) {
		epoch = pick(s.gen, int32(-1), 0, 1, -2, -5, lately+1, lately-1, lately-1, lately-2)
	}
	return group, id, instance, epoch
}

// since returns the minimum API version for a request: usually `version` if isNeeded, and otherwise 0.
func (s *groupScript) since(version int16, isNeeded bool) int16 {
	if isNeeded && !s.flaw(10) {
		return version
	}
	return 0
}

// settle makes all members join, and then finishes the rebalance.
func (s *groupScript) settle(*member) {
	s.isCareful = true
	for _, m := range s.members {
		if !m.hasJoined {
			s.join(m)
		}
	}
	for _, act := range []func(*member){s.join, s.sync} {
		for _, i := range s.Perm(len(s.members)) {
			act(s.members[i])
		}
	}
	s.isCareful = false
}

// restart replaces a member's process, which may come back with the other protocol.
func (s *groupScript) restart(m *member) {
	if m.isConsumer || s.one(3) {
		s.leave(m)
	}
	m.isConsumer = m.isConsumer != (s.isMixed && !s.one(3))
	s.rename(m)
	s.join(m)
}

func (s *groupScript) join(m *member) {
	if s.flaw(4) {
		m.topics = s.subscription()
	}
	if m.isConsumer {
		s.consumerHeartbeat(m, true)
		return
	}
	r := kmsg.NewPtrJoinGroupRequest()
	r.Group, r.MemberID, r.InstanceID, _ = s.identity(m)
	r.SessionTimeoutMillis, r.RebalanceTimeoutMillis, r.ProtocolType = memberTimeoutMs, memberTimeoutMs, "consumer"
	// All members prefer the same protocol, because servers may break a tie differently.
	names, metadata := []string{"range"}, strings.Join(append([]string{subscribes}, m.topics...), " ")
	switch {
	case s.flaw(20):
		r.SessionTimeoutMillis = pick(s.gen, int32(1), 0, 9999999)
	case s.flaw(15):
		r.ProtocolType = pick(s.gen, "x", "")
	case s.flaw(5):
		names = pick(s.gen, []string{"range", "b"}, []string{"range", "b"}, []string{"b"}, nil)
	case s.flaw(15):
		metadata = pick(s.gen, "meta", "")
	case s.isMixed && m.hasJoined && s.flaw(2):
		metadata += pick(s.gen, " $t/0", " $t/2", " $t/0 $t/1 $t/2")
	}
	for _, name := range names {
		r.Protocols = append(r.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: []byte(metadata)})
	}
	if !m.hasJoined && !s.flaw(10) {
		r.MemberID = ""
	}
	step := s.add(m, r, s.since(5, r.InstanceID != nil))
	step.As, m.hasJoined = m.label, true
	if r.MemberID == "" && r.InstanceID == nil && step.Version >= 4 && !s.flaw(4) {
		s.join(m)
	}
}

func (s *groupScript) sync(m *member) {
	if m.isConsumer && !s.flaw(10) {
		s.consumerHeartbeat(m, false)
		return
	}
	r := kmsg.NewPtrSyncGroupRequest()
	r.Group, r.MemberID, r.InstanceID, r.Generation = s.identity(m)
	r.ProtocolType, r.Protocol = ptr("consumer"), ptr("range")
	if s.flaw(6) {
		r.ProtocolType, r.Protocol = pick(s.gen, nil, ptr("x"), r.ProtocolType), pick(s.gen, nil, ptr("b"), r.Protocol)
	}
	parts := slices.Repeat([]string{assigns}, len(s.members))
	for _, partition := range []string{"$t/0", "$t/1", "$t/2", "$u/0"} {
		for _, i := range s.Perm(len(parts)) {
			if to := s.members[i]; !to.isConsumer && slices.Contains(to.topics, partition[:2]) {
				parts[i] += " " + partition
				break
			}
		}
	}
	for i, to := range s.members {
		if s.flaw(8) {
			parts[i] = pick(s.gen, "", "junk", parts[i]+" data")
		}
		if !s.flaw(8) {
			r.GroupAssignment = append(r.GroupAssignment,
				kmsg.SyncGroupRequestGroupAssignment{MemberID: to.id, MemberAssignment: []byte(parts[i])})
		}
	}
	s.add(m, r, 0)
}

func (s *groupScript) heartbeat(m *member) {
	if m.isConsumer != s.flaw(15) {
		s.consumerHeartbeat(m, false)
		return
	}
	r := kmsg.NewPtrHeartbeatRequest()
	r.Group, r.MemberID, r.InstanceID, r.Generation = s.identity(m)
	s.add(m, r, 0)
}

func (s *groupScript) consumerHeartbeat(m *member, isFull bool) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = s.identity(m)
	if isFull && !m.hasJoined || s.flaw(15) {
		r.MemberEpoch, m.hasJoined = 0, true
	}
	if isFull && !s.flaw(15) {
		r.RebalanceTimeoutMillis = memberTimeoutMs
	}
	if isFull != s.flaw(15) {
		r.SubscribedTopicNames = m.topics
	}
	if isFull && len(s.members) > 1 {
		r.ServerAssignor = ptr("range")
	}
	if isFull && !s.flaw(15) || !s.flaw(2) {
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if r.MemberEpoch != 0 && s.flaw(2) || s.flaw(15) {
			owned := pick(s.gen, []int32{0}, []int32{2}, []int32{0, 1}, []int32{0, 1, 2})
			r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: named("$t"), Partitions: owned})
		}
	}
	switch {
	case s.flaw(15):
		r.ServerAssignor = ptr(pick(s.gen, "range", "uniform", "x", ""))
	case s.flaw(15):
		r.RackID = ptr(pick(s.gen, "r", "r", ""))
	case s.flaw(15):
		// Kafka resolves a valid pattern in the background, so its answers would depend on timing.
		r.SubscribedTopicRegex = ptr(pick(s.gen, "", "("))
	}
	s.add(m, r, s.since(1, r.SubscribedTopicRegex != nil))
	return r
}

func (s *groupScript) leave(m *member) {
	if m.isConsumer && !s.one(6) {
		r := s.consumerHeartbeat(m, false)
		if r.MemberEpoch = -1; m.instance != nil && !s.one(4) {
			r.MemberEpoch = -2
		}
	} else {
		r := kmsg.NewPtrLeaveGroupRequest()
		for _, who := range []*member{m, pick(s.gen, s.members...)}[:pick(s.gen, 1, 1, 1, 1, 2, 0)] {
			x := kmsg.NewLeaveGroupRequestMember()
			if _, x.MemberID, x.InstanceID, _ = s.identity(who); x.InstanceID != nil && s.one(3) {
				x.MemberID = ""
			}
			r.Members = append(r.Members, x)
		}
		r.Group, r.MemberID, _, _ = s.identity(m)
		s.add(m, r, 0)
	}
	m.hasJoined = false
}

func (s *groupScript) topic() string { return pick(s.gen, "$t", "$t", "$t", "$u", "$no") }

func (s *groupScript) commitOffsets(m *member) {
	group, id, instance, epoch := s.identity(m)
	r := s.commit(group, s.topic())
	// All scripts share the group "", so no answer may depend on whether it exists.
	if group != "" && !s.one(4) {
		r.MemberID, r.InstanceID, r.Generation = id, instance, pick(s.gen, epoch, epoch, epoch, lately-1)
	}
	switch {
	case s.one(8):
		r.Topics = append(r.Topics, s.commit(group, s.topic()).Topics...)
	case s.one(40):
		r.Topics[0].Partitions[0].Metadata = ptr(strings.Repeat("é", pick(s.gen, 2049, 4097)))
	case s.one(30):
		r.Topics[0].Partitions = nil
	}
	s.add(m, r, s.since(9, m.isConsumer))
}

func (s *groupScript) fetchOffsets(m *member) {
	group, id, _, epoch := s.identity(m)
	r := s.offsets(group, s.topic()).Req.(*kmsg.OffsetFetchRequest)
	if group == "" && r.Topics == nil {
		return // the response would list the offsets of other scripts
	}
	if s.one(3) {
		r.Groups[0].MemberID, r.Groups[0].MemberEpoch = pick(s.gen, &id, &id, nil), epoch
	}
	if s.one(8) {
		r.Groups = append(r.Groups, s.offsets(pick(s.gen, "$g", "$none"), s.topic()).Req.(*kmsg.OffsetFetchRequest).Groups...)
	}
	s.add(m, r, 1)
}

// transact commits an offset in a transaction, with another request before EndTxn.
func (s *groupScript) transact(m *member) {
	if s.one(2) {
		return
	}
	if s.producer == 0 {
		s.producer = s.label()
		s.out = append(s.out, s.initProducer(s.producer, "$x"))
	}
	producer := pid + int64(s.producer)
	s.add(m, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "$x", ProducerID: producer, Group: "$g"}, 0)
	r := &kmsg.TxnOffsetCommitRequest{TransactionalID: "$x", ProducerID: producer, Group: "$g", Generation: -1}
	if !s.one(3) {
		_, r.MemberID, r.InstanceID, r.Generation = s.identity(m)
	}
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "$t", TopicID: named("$t"),
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: int64(len(s.out)), LeaderEpoch: -1}}}}
	s.add(m, r, 0).Version = pick(s.gen, int16(2), 3, 4, 6)
	pick(s.gen, s.commitOffsets, s.delete, s.fetchOffsets)(m)
	s.add(m, &kmsg.EndTxnRequest{TransactionalID: "$x", ProducerID: producer, Commit: !s.one(4)}, 0).Version = 3
	s.out = append(s.out, s.offsets("$g", "$t"))
}

func (s *groupScript) groupList() []string {
	return pick(s.gen, []string{"$g"}, []string{"$g"}, []string{"$g"}, []string{"$g"}, []string{"$other"},
		[]string{"$g", "$g"}, []string{"$none", "$g"}, []string{})
}

func (s *groupScript) describe(m *member) {
	groups := s.groupList()
	if s.one(20) {
		groups = []string{""}
		r := s.commit("", "$t")
		r.Topics[0].Partitions[0].Partition = 0
		s.add(m, r, 0)
	}
	if m.isConsumer != s.one(8) {
		s.add(m, &kmsg.ConsumerGroupDescribeRequest{Groups: groups, IncludeAuthorizedOperations: s.one(4)}, 0)
	} else {
		s.add(m, &kmsg.DescribeGroupsRequest{Groups: groups, IncludeAuthorizedOperations: s.one(4)}, 0)
	}
}

func (s *groupScript) list(m *member) {
	if s.one(2) {
		s.add(m, &kmsg.FindCoordinatorRequest{CoordinatorKey: pick(s.gen, "$g", ""), CoordinatorKeys: s.groupList(),
			CoordinatorType: pick(s.gen, int8(0), 0, 1, 2, 5)}, 0)
		return
	}
	s.add(m, &kmsg.ListGroupsRequest{
		StatesFilter: pick(s.gen, nil, nil, []string{"Stable", "reconciling"}, []string{" empty", "PreparingRebalance"}, []string{"x"}),
		TypesFilter:  pick(s.gen, nil, nil, []string{"classic"}, []string{"Consumer"}, []string{"x"}),
	}, 0)
}

func (s *groupScript) delete(m *member) {
	if s.one(2) {
		s.add(m, &kmsg.DeleteGroupsRequest{Groups: s.groupList()}, 0)
		return
	}
	r := kmsg.NewPtrOffsetDeleteRequest()
	r.Group, _, _, _ = s.identity(m)
	for range pick(s.gen, 1, 1, 1, 2, 0) {
		t := kmsg.OffsetDeleteRequestTopic{Topic: s.topic()}
		for range pick(s.gen, 1, 1, 1, 2, 2, 0) {
			t.Partitions = append(t.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: pick(s.gen, int32(0), 0, 1, 7)})
		}
		r.Topics = append(r.Topics, t)
	}
	s.add(m, r, 0)
}
