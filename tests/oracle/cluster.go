// Several brokers. Scripts assign partitions, so both clusters have the same leaders. Coordinators differ, and
// requests find them as a client would.

package main

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *server) isCluster() bool { return len(s.addrs) > 1 }

// anyBroker maps every valid broker id to 1, for fields in which a server may choose any broker.
func (s *server) anyBroker(id int64) int64 {
	if id >= 1 && id <= int64(len(s.addrs)) {
		return 1
	}
	return id
}

// spread adapts a script to a cluster: it assigns the partitions, and sends some requests to the wrong broker.
func (g *gen) spread(script []Step) (out []Step) {
	brokers := len(g.servers[0].addrs)
	for _, s := range script {
		if _, keys := coordinatorKeys(s.Req); len(keys) > 1 {
			continue // the keys may share a coordinator in one cluster, but not in the other
		}
		if r, ok := s.Req.(*kmsg.CreateTopicsRequest); ok && !r.ValidateOnly {
			assign(&r.Topics[0], func() []int32 { return []int32{g.broker()} })
		} else if g.one(6) {
			astray := s
			astray.Astray, astray.As = 1+g.Intn(brokers-1), 0
			out = append(out, astray)
		}
		out = append(out, s)
	}
	return out
}

func (g *gen) broker() int32 { return int32(1 + g.Intn(len(g.servers[0].addrs))) }

// valuesOf returns the distinct values of the named fields, at any depth of a request or response.
func valuesOf[T comparable](r any, fields ...string) (values []T) {
	clone(reflect.ValueOf(r), "", func(field string, v reflect.Value) {
		if x, ok := v.Interface().(T); ok && slices.Contains(fields, field) && !slices.Contains(values, x) {
			values = append(values, x)
		}
	})
	return values
}

// coordinatorKeys returns the transactional ids or groups whose coordinator serves a request.
func coordinatorKeys(r kmsg.Request) (coordinatorType int8, keys []string) {
	keys = valuesOf[string](r, "TransactionalID", "TransactionalIDs")
	if len(keys) > 0 && kmsg.Key(r.Key()) != kmsg.TxnOffsetCommit {
		return 1, keys
	}
	return 0, valuesOf[string](r, "Group", "Groups")
}

// route returns the sender for a request's leader or coordinator, or for the broker `astray` places after it.
func (s *session) route(r kmsg.Request, on, astray int) sender {
	if !s.isCluster() {
		return s.to(0, on)
	}
	if key := kmsg.Key(r.Key()); key == kmsg.ListGroups || key == kmsg.ListTransactions {
		return s.toAll(on)
	}
	return s.to((int(max(1, s.responsible(r)))-1+astray)%len(s.addrs), on)
}

// responsible returns the id of the coordinator, or of the leader of the first partition; -1 if there is none.
func (s *session) responsible(r kmsg.Request) int32 {
	if coordinatorType, keys := coordinatorKeys(r); len(keys) > 0 {
		find := &kmsg.FindCoordinatorRequest{CoordinatorKey: keys[0], CoordinatorType: coordinatorType}
		var found *kmsg.FindCoordinatorResponse
		eventually(func() bool { // with a guess, a request that is meant to go astray could reach the coordinator
			found = must(s.to(0, -1)(find, 2)).(*kmsg.FindCoordinatorResponse)
			return !passing[int64(found.ErrorCode)]
		})
		return found.NodeID
	}
	topics, indexes := valuesOf[string](r, "Topic"), valuesOf[int32](r, "Partition", "Partitions")
	if len(topics) > 0 && len(indexes) > 0 {
		for _, p := range s.partitions(0, topics[0]) {
			if p.Partition == indexes[0] {
				return p.Leader
			}
		}
	}
	return -1
}

// toAll returns a sender that asks every broker, and merges their lists of groups or transactions.
func (s *session) toAll(on int) sender {
	var senders []sender
	for broker := range s.addrs {
		senders = append(senders, s.to(broker, on))
	}
	return func(req kmsg.Request, version int16) (all kmsg.Response, _ error) {
		for _, send := range senders {
			r, err := send(req, version)
			if err != nil {
				return nil, err
			}
			switch list := all.(type) {
			case nil:
				all = r
			case *kmsg.ListGroupsResponse:
				list.Groups = append(list.Groups, r.(*kmsg.ListGroupsResponse).Groups...)
			case *kmsg.ListTransactionsResponse:
				list.TransactionStates = append(list.TransactionStates, r.(*kmsg.ListTransactionsResponse).TransactionStates...)
			}
		}
		return all, nil
	}
}

// moved waits until every broker knows that a partition has these replicas, all in sync, and that the first one leads.
func (s *session) moved(topic string, partition int32, replicas []int32) {
	s.hasFollowers = s.hasFollowers || len(replicas) > 1
	for broker := range s.addrs {
		eventually(func() bool {
			all := s.partitions(broker, topic)
			if int(partition) >= len(all) {
				return false
			}
			p := all[partition]
			inSync := slices.Equal(p.Replicas, replicas) && len(p.ISR) == len(replicas)
			if inSync && p.Leader != replicas[0] && s.isKafka() {
				s.ask(-1, elect(topic, partition), 1) // Kafka elects preferred leaders only every five minutes
			}
			return inSync && p.Leader == replicas[0]
		})
	}
}

// placesPartitions says whether a step chooses leaders.
func (s Step) placesPartitions() bool {
	return s.is(kmsg.CreateTopics, kmsg.CreatePartitions, kmsg.AlterPartitionAssignments)
}

// placed waits until the leaders that a successful request has chosen serve, and learns their epoch.
func (s *session) placed(req kmsg.Request) {
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		topic := s.in(r.Topics[0].Topic)
		for _, p := range r.Topics[0].ReplicaAssignment {
			s.moved(topic, p.Partition, p.Replicas)
		}
		for _, p := range s.partitions(0, topic) {
			s.firstEpochs = append(s.firstEpochs, p.LeaderEpoch)
		}
		s.leaderEpochs = nil
		s.noteEpoch(topic)
	case *kmsg.CreatePartitionsRequest:
		t := r.Topics[0]
		for i, p := range t.Assignment {
			s.moved(s.in(t.Topic), t.Count-int32(len(t.Assignment)-i), p.Replicas)
		}
		s.ready(s.in(t.Topic))
	case *kmsg.AlterPartitionAssignmentsRequest:
		topic, p := s.in(r.Topics[0].Topic), r.Topics[0].Partitions[0]
		s.moved(topic, p.Partition, p.Replicas)
		s.noteEpoch(topic)
	}
}

// moves generates a "records" script during which the partition is reassigned.
func (g *gen) moves() []Step {
	script := g.records()
	for range 1 + g.Intn(3) {
		move := reassign(0, []int32{g.broker()})
		look := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: ptr("$t")}}}
		script = slices.Insert(script, 1+g.Intn(len(script)-1), g.step(move, 0), g.step(look, 4))
	}
	return script
}
