// Situations in which a request makes the state of a group or transaction diverge between the servers. The answers show
// that only later, and in many forms, so no narrow headline pattern can match it. Such a step is skipped if `known`
// lists its situation.

package main

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type consumerMember = kmsg.ConsumerGroupDescribeResponseGroupMember

// A groupView is a group as kaas describes it. A replay has no Kafka to ask.
type groupView struct {
	classic    kmsg.DescribeGroupsResponseGroup
	consumer   kmsg.ConsumerGroupDescribeResponseGroup
	isConsumer bool
	members    []consumerMember // of either type of group
}

func (s *session) view(group string) (v groupView) {
	v.consumer = must(s.ask(-1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}, 1)).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
	v.classic = must(s.ask(-1, &kmsg.DescribeGroupsRequest{Groups: []string{group}}, 5)).(*kmsg.DescribeGroupsResponse).Groups[0]
	v.isConsumer, v.members = v.consumer.ErrorCode == 0, v.consumer.Members
	for _, m := range v.classic.Members {
		v.members = append(v.members, consumerMember{MemberID: m.MemberID, InstanceID: m.InstanceID})
	}
	return v
}

// split returns the member that a request names, if any, and the others.
func split(members []consumerMember, id string, instance *string) (self *consumerMember, others []consumerMember) {
	for _, m := range members {
		if instance == nil && m.MemberID == id || instance != nil && reflect.DeepEqual(m.InstanceID, instance) {
			self = &m
		} else {
			others = append(others, m)
		}
	}
	return self, others
}

func usesConsumerProtocol(m consumerMember) bool { return m.MemberType == 1 }

// isLeftOut says whether a step meets a known situation.
func (p *pair) isLeftOut(step Step) bool {
	if step.Converge || !slices.Contains([]kmsg.Key{kmsg.JoinGroup, kmsg.SyncGroup, kmsg.LeaveGroup, kmsg.ConsumerGroupHeartbeat, kmsg.InitProducerID,
		kmsg.StreamsGroupHeartbeat, kmsg.ShareGroupHeartbeat}, kmsg.Key(step.Req.Key())) {
		return false
	}
	var situation string
	switch r := p.onTheWire(step).(type) {
	case *kmsg.JoinGroupRequest:
		situation = p.joining(r)
	case *kmsg.SyncGroupRequest:
		situation = p.syncing(r)
	case *kmsg.LeaveGroupRequest:
		if step.Version < 3 {
			r.Members = []kmsg.LeaveGroupRequestMember{{MemberID: r.MemberID}}
		}
		situation = p.leaving(p.s[1].view(r.Group), r.Members...)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		situation = p.beating(r)
	case *kmsg.StreamsGroupHeartbeatRequest:
		situation = p.streaming(r)
	case *kmsg.ShareGroupHeartbeatRequest:
		situation = p.sharing(r)
	case *kmsg.InitProducerIDRequest:
		situation = p.initialising(r)
	}
	return situation != "" && accepted("situation: "+situation)
}

// onTheWire returns a request as kaas would decode it: without the fields that its version lacks.
func (p *pair) onTheWire(step Step) kmsg.Request {
	sent, received := p.s[1].resolve(step.Req), kmsg.RequestForKey(step.Req.Key())
	sent.SetVersion(step.Version)
	received.SetVersion(step.Version)
	check(received.ReadFrom(sent.AppendTo(nil)))
	return received
}

// waits says whether the member has an unanswered request of this kind.
func (p *pair) waits(key kmsg.Key, id string) bool {
	return id != "" && slices.ContainsFunc(p.waiting, func(w *pending) bool {
		return kmsg.Key(p.script[w.at].Req.Key()) == key && w.memberID == id
	})
}

// joinedWith says whether any JoinGroup before the current step had this property.
func (p *pair) joinedWith(property func(protocols []kmsg.JoinGroupRequestProtocol) bool) bool {
	return slices.ContainsFunc(p.script[:p.current], func(s Step) bool {
		r, ok := s.Req.(*kmsg.JoinGroupRequest)
		return ok && property(r.Protocols)
	})
}

func claimsPartitions(protocols []kmsg.JoinGroupRequestProtocol) bool {
	return len(protocols) > 0 && bytes.Contains(protocols[0].Metadata, []byte("/"))
}

func isMalformed(protocols []kmsg.JoinGroupRequestProtocol) bool {
	return len(protocols) > 0 && !bytes.HasPrefix(protocols[0].Metadata, []byte(subscribes))
}

func hasCustomAssignment(m kmsg.DescribeGroupsResponseGroupMember) bool {
	words := wordsIn(m.MemberAssignment, "MemberAssignment")
	return len(m.MemberAssignment) > 0 && (words == nil || slices.Contains(words, "data"))
}

func hasRestart(script []Step) bool {
	_, has := withoutRestart(script)
	return has
}

func hasSeveral(protocols []kmsg.JoinGroupRequestProtocol) bool { return len(protocols) > 1 }

func (p *pair) joining(r *kmsg.JoinGroupRequest) string {
	v := p.s[1].view(r.Group)
	self, others := split(v.members, r.MemberID, r.InstanceID)
	switch {
	case p.waits(kmsg.JoinGroup, r.MemberID):
		return "a waiting request is superseded"
	case hasRestart(p.script[:p.current+1]) && p.joinedWith(hasSeveral):
		return "a member with several protocols is restored"
	case !v.isConsumer || len(v.members) == 0 && r.MemberID == "":
		return ""
	case len(v.members) == 0:
		return "a classic member rejoins an empty consumer group"
	case len(r.Protocols) == 0:
		return ""
	}
	words := wordsIn(r.Protocols[0].Metadata, "ProtocolMetadata")
	switch {
	case words == nil:
		return "a consumer group gets a malformed subscription"
	case self == nil && r.MemberID != "" && claimsPartitions(p.script[p.current].Req.(*kmsg.JoinGroupRequest).Protocols):
		return "an unknown classic member claims partitions"
	case self == nil && len(words) == 1 && v.consumer.State == "Assigning":
		return "a member without topics joins while an assignment is due"
	case self == nil || slices.ContainsFunc(others, usesConsumerProtocol):
		return assignment(others, r.MemberID, r.InstanceID, v.consumer.AssignorName)
	case r.InstanceID == nil || r.MemberID != "":
		return "the last consumer member changes its protocol but not its id"
	case !sameSet(words[1:], self.SubscribedTopics) || !reflect.DeepEqual(self.Assignment, self.TargetAssignment) ||
		v.consumer.Epoch != v.consumer.AssignmentEpoch:
		return "a downgrade interrupts a reconciliation"
	case len(others) > 0:
		return "one of several members becomes the leader"
	}
	return ""
}

func (p *pair) syncing(r *kmsg.SyncGroupRequest) string {
	if p.waits(kmsg.SyncGroup, r.MemberID) {
		return "a waiting request is superseded"
	}
	return ""
}

func (p *pair) leaving(v groupView, leaving ...kmsg.LeaveGroupRequestMember) string {
	others := v.members
	for _, x := range leaving {
		self, rest := split(others, x.MemberID, x.InstanceID)
		if self == nil || x.MemberID != "" && x.MemberID != self.MemberID {
			continue
		}
		if others = rest; p.waits(kmsg.SyncGroup, self.MemberID) {
			return "a waiting request is superseded"
		}
	}
	leader, _ := split(others, p.s[1].groupLeader, nil)
	switch {
	case len(others) == len(v.members) || len(others) == 0 || slices.ContainsFunc(others, usesConsumerProtocol):
	case len(others) > 1 && (v.isConsumer || leader == nil):
		return "one of several members becomes the leader"
	case v.isConsumer && hasRestart(p.script[p.current+1:]):
		return "a restart follows a downgrade"
	case v.isConsumer && (others[0].MemberEpoch != v.consumer.Epoch || !reflect.DeepEqual(others[0].Assignment, others[0].TargetAssignment)):
		return "a downgrade interrupts a reconciliation"
	}
	return ""
}

func (p *pair) beating(r *kmsg.ConsumerGroupHeartbeatRequest) string {
	v := p.s[1].view(r.Group)
	self, others := split(v.members, r.MemberID, r.InstanceID)
	sameID, _ := split(others, r.MemberID, nil)
	isFull := r.RebalanceTimeoutMillis != -1 && r.SubscribedTopicNames != nil
	upgrades := r.MemberEpoch == 0 && len(v.classic.Members) > 0
	assignor := v.consumer.AssignorName
	if r.ServerAssignor != nil && (assignor != "uniform" || len(others) == 0) {
		assignor = *r.ServerAssignor
	}
	switch {
	case r.MemberEpoch == -1 && v.isConsumer:
		return p.leaving(v, kmsg.LeaveGroupRequestMember{MemberID: r.MemberID, InstanceID: r.InstanceID})
	case r.MemberEpoch < 0:
		return ""
	case r.MemberEpoch > 0 && v.classic.ProtocolType == "consumer":
		return "a consumer member finds its group downgraded"
	case r.MemberEpoch > 0 && self == nil:
		return ""
	case r.MemberEpoch > 0 && r.MemberEpoch < self.MemberEpoch && r.Topics != nil && !isFull:
		return "a member missed a response and does not send all fields"
	case r.MemberEpoch > 0:
	case self == nil && len(r.SubscribedTopicNames) == 0 && v.consumer.State == "Assigning":
		return "a member without topics joins while an assignment is due"
	case sameID != nil:
		return "a member changes its instance id"
	case self != nil && r.InstanceID != nil && self.MemberID == r.MemberID && self.MemberEpoch > 0 && usesConsumerProtocol(*self):
		return "a static member rejoins without having left"
	case r.SubscribedTopicRegex != nil && *r.SubscribedTopicRegex != "" && (upgrades || self != nil):
		return "a join with an invalid regex would replace or convert members"
	case upgrades && len(p.waiting) > 0 && (p.joinedWith(isMalformed) || slices.ContainsFunc(v.classic.Members, hasCustomAssignment)):
		return "an upgrade is refused while requests wait"
	case upgrades && p.joinedWith(claimsPartitions):
		return "an upgrade finds members that claim partitions"
	case upgrades && (self != nil || len(r.SubscribedTopicNames) == 0) && !p.s[1].isFullyAssigned(v):
		return "an upgrade without a new subscription finds the assignment unfinished"
	}
	return assignment(others, r.MemberID, r.InstanceID, assignor)
}

func (p *pair) streaming(r *kmsg.StreamsGroupHeartbeatRequest) string {
	group := must(p.s[1].ask(-1, &kmsg.StreamsGroupDescribeRequest{Groups: []string{r.Group}}, 0)).(*kmsg.StreamsGroupDescribeResponse).Groups[0]
	if group.ErrorCode != 0 && (r.ShutdownApplication || r.TaskOffsets != nil || r.TaskEndOffsets != nil) {
		return "the heartbeat that creates a streams group has news that is not stored"
	}
	if len(group.Members) == 0 && r.ShutdownApplication {
		return "an empty streams group is asked to shut down"
	}
	hasTask := func(m kmsg.StreamsGroupDescribeResponseGroupMember) bool {
		return len(m.TargetAssignment.ActiveTasks) > 0
	}
	for _, m := range group.Members {
		if m.MemberID != r.MemberID && r.InstanceID != nil && reflect.DeepEqual(m.InstanceID, r.InstanceID) && r.MemberEpoch > 0 {
			return "a streams member sends the instance id of another"
		}
		if m.MemberID != r.MemberID && r.MemberEpoch == 0 && !slices.ContainsFunc(group.Members, hasTask) {
			return "several assignments are equally good, and the step does not converge"
		}
		if m.MemberID == r.MemberID && r.MemberEpoch == 0 && r.InstanceID != nil && m.MemberEpoch > 0 {
			return "a static member rejoins without having left"
		}
	}
	return ""
}

func (p *pair) sharing(r *kmsg.ShareGroupHeartbeatRequest) string {
	offsets := must(p.s[1].ask(-1, &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: r.GroupID}}}, 0))
	for _, topic := range r.SubscribedTopicNames {
		if len(p.s[1].partitions(0, topic)) > 0 && !slices.Contains(valuesOf[string](offsets, "Topic"), topic) {
			return "a share group subscribes to a topic in which it has no state, and the step does not converge"
		}
	}
	return ""
}

// assignment returns the name of the situation if adding the given member to `others` allows several valid assignments.
func assignment(others []consumerMember, id string, instance *string, assignor string) string {
	randomIDs := 0
	for _, m := range append(others, consumerMember{MemberID: id, InstanceID: instance}) {
		if m.InstanceID == nil && !strings.HasPrefix(m.MemberID, "~") {
			randomIDs++
		}
	}
	if randomIDs > 1 || len(others) > 0 && assignor != "range" {
		return "several assignments are equally good, and the step does not converge"
	}
	return ""
}

// isFullyAssigned says whether a classic group is stable, with each partition of its topics assigned to a subscriber.
func (s *session) isFullyAssigned(v groupView) bool {
	topics, missing := map[string]bool{}, 0
	for _, m := range v.classic.Members {
		subscription, assigned := wordsIn(m.ProtocolMetadata, "ProtocolMetadata"), wordsIn(m.MemberAssignment, "MemberAssignment")
		if subscription == nil || assigned == nil {
			return false
		}
		for _, topic := range subscription[1:] {
			topics[topic] = true
		}
		for _, partition := range assigned[1:] {
			if topic, _, _ := strings.Cut(partition, "/"); !slices.Contains(subscription, topic) {
				return false
			}
			missing--
		}
	}
	for topic := range topics {
		missing += len(s.partitions(0, topic))
	}
	return missing == 0
}

func sameSet(a, b []string) bool {
	set := func(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
	return slices.Equal(set(a), set(b))
}
