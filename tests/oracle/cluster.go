// Several brokers. Scripts assign partitions, so both clusters have the same leaders. Coordinators differ, and
// requests find them as a client would.

package main

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *server) isCluster() bool { return len(s.addrs) > 1 }

// anyBroker hides which broker a server has chosen.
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
			continue // one cluster may have them on one broker, and the other not
		}
		if r, ok := s.Req.(*kmsg.CreateTopicsRequest); ok {
			t := &r.Topics[0]
			for p := range t.NumPartitions {
				t.ReplicaAssignment = append(t.ReplicaAssignment,
					kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{g.broker()}})
			}
			t.NumPartitions, t.ReplicationFactor = -1, -1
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

// valuesOf returns the distinct values of the named fields, at any depth of a request.
func valuesOf[T comparable](r kmsg.Request, fields ...string) (values []T) {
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

// route returns the sender for the broker that serves a request, or for a later one if astray is not 0.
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
		return must(s.to(0, -1)(find, 2)).(*kmsg.FindCoordinatorResponse).NodeID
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

// toAll returns a sender that joins the groups or transactions that the brokers list.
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

// moved waits until every broker knows that a partition is on the given broker alone.
func (s *session) moved(topic string, partition, leader int32) {
	for broker := range s.addrs {
		eventually(func() bool {
			all := s.partitions(broker, topic)
			return len(all) == 0 || all[partition].Leader == leader && len(all[partition].Replicas) == 1
		})
	}
}

// placesPartitions says whether a step chooses leaders.
func (s Step) placesPartitions() bool { return len(valuesOf[int32](s.Req, "Replicas")) > 0 }

// placed waits until the leaders that a request has chosen serve, and learns their epoch.
func (s *session) placed(req kmsg.Request) {
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		topic := s.in(r.Topics[0].Topic)
		s.ready(topic)
		for _, p := range r.Topics[0].ReplicaAssignment {
			s.moved(topic, p.Partition, p.Replicas[0])
		}
		for _, p := range s.partitions(0, topic) {
			s.firstEpochs = append(s.firstEpochs, p.LeaderEpoch)
		}
		s.leaderEpochs = nil
		s.noteEpoch(topic)
	case *kmsg.AlterPartitionAssignmentsRequest:
		topic := s.in(r.Topics[0].Topic)
		s.moved(topic, 0, r.Topics[0].Partitions[0].Replicas[0])
		s.noteEpoch(topic)
	}
}

// moves is the area records with a partition that changes its leader.
func (g *gen) moves() []Step {
	script := g.records()
	for range 1 + g.Intn(3) {
		move := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		move.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "$t",
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{g.broker()}}}}}
		look := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: ptr("$t")}}}
		script = slices.Insert(script, 1+g.Intn(len(script)-1), g.step(move, 0), g.step(look, 4))
	}
	return script
}
