// Member ids and epochs, and the subscriptions and assignments that classic consumers embed as bytes.
// Scripts have the latter as words: "subscribes $t $t/0" for a topic and an owned partition, "assigns $t/0 data" for a
// partition and user data.

package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const subscribes, assigns = "subscribes", "assigns"

// joined records the member id from a JoinGroup response. A member's earlier ids keep its label, with one or more
// apostrophes appended.
func (s *session) joined(label int, r *kmsg.JoinGroupResponse) {
	const memberIDRequired = 79
	if label > 0 && (r.ErrorCode == 0 || r.ErrorCode == memberIDRequired) && !strings.HasPrefix(s.out(r.MemberID), "@") {
		for name, id := fmt.Sprint("@", label), r.MemberID; id != ""; name += "'" {
			s.members[name], id = id, s.members[name]
		}
	}
	if r.ErrorCode == 0 {
		s.epochs[r.MemberID], s.groupLeader = r.Generation, r.LeaderID
	}
}

// resolveMembers puts epochs and embedded bytes into a request whose names are resolved.
func (s *session) resolveMembers(req kmsg.Request) {
	epoch := func(id *string, e *int32) {
		if id != nil && *e > lately/2 {
			*e += s.epochs[*id] - lately
		}
	}
	switch r := req.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest:
		epoch(&r.MemberID, &r.MemberEpoch)
	case *kmsg.ShareGroupHeartbeatRequest:
		epoch(&r.MemberID, &r.MemberEpoch)
	case *kmsg.StreamsGroupHeartbeatRequest:
		epoch(&r.MemberID, &r.MemberEpoch)
	case *kmsg.HeartbeatRequest:
		epoch(&r.MemberID, &r.Generation)
	case *kmsg.OffsetCommitRequest:
		epoch(&r.MemberID, &r.Generation)
	case *kmsg.TxnOffsetCommitRequest:
		epoch(&r.MemberID, &r.Generation)
	case *kmsg.OffsetFetchRequest:
		for i, group := range r.Groups {
			epoch(group.MemberID, &r.Groups[i].MemberEpoch)
		}
	case *kmsg.JoinGroupRequest:
		for i, protocol := range r.Protocols {
			r.Protocols[i].Metadata = s.embed(protocol.Metadata)
		}
	case *kmsg.SyncGroupRequest:
		epoch(&r.MemberID, &r.Generation)
		for i, a := range r.GroupAssignment {
			r.GroupAssignment[i].MemberAssignment = s.embed(a.MemberAssignment)
		}
	}
}

// embed encodes a "subscribes …" or "assigns …" text in the consumer protocol. It returns other bytes unchanged.
func (s *session) embed(raw []byte) []byte {
	words := strings.Split(s.in(string(raw)), " ")
	subscription, assignment := kmsg.ConsumerMemberMetadata{Version: 1}, kmsg.ConsumerMemberAssignment{Version: 1}
	partitions := map[string][]int32{}
	for _, word := range words[1:] {
		if topic, index, ok := strings.Cut(word, "/"); ok {
			partitions[topic] = append(partitions[topic], int32(must(strconv.Atoi(index))))
		} else {
			subscription.Topics, assignment.UserData = append(subscription.Topics, word), []byte(word)
		}
	}
	for _, topic := range sorted(partitions) {
		t := kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: partitions[topic]}
		assignment.Topics = append(assignment.Topics, t)
		subscription.OwnedPartitions = append(subscription.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition(t))
	}
	switch words[0] {
	case subscribes:
		return subscription.AppendTo(nil)
	case assigns:
		return assignment.AppendTo(nil)
	}
	return raw
}

// wordsIn is the reverse of embed, for a field of an answer. It returns nil for other bytes.
func wordsIn(raw []byte, field string) (words []string) {
	var subscription kmsg.ConsumerMemberMetadata
	var assignment kmsg.ConsumerMemberAssignment
	switch {
	case field == "ProtocolMetadata" && subscription.ReadFrom(raw) == nil && subscription.Version == 1:
		words = append([]string{subscribes}, subscription.Topics...)
		for _, t := range subscription.OwnedPartitions {
			assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic(t))
		}
	case field == "MemberAssignment" && assignment.ReadFrom(raw) == nil && assignment.Version == 1:
		words = append([]string{assigns}, strings.Fields(string(assignment.UserData))...)
	default:
		return nil
	}
	for _, t := range assignment.Topics {
		for _, index := range t.Partitions {
			words = append(words, fmt.Sprint(t.Topic, "/", index))
		}
	}
	slices.Sort(words[1:])
	return words
}
