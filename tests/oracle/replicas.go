// The area "replicas": partitions with several replicas, whose lists change.

package main

import "github.com/twmb/franz-go/pkg/kmsg"

// replicaList draws n different brokers.
func (g *gen) replicaList(n int) (list []int32) {
	for _, broker := range g.Perm(len(g.servers[0].addrs))[:n] {
		list = append(list, int32(1+broker))
	}
	return list
}

func (g *gen) replicas() []Step {
	factor, count := 2+g.Intn(2), int32(1+g.Intn(2))
	valid := func() []int32 { return g.replicaList(factor) }
	flawed := func() []int32 {
		list := pick(g, valid(), valid(), g.replicaList(1+g.Intn(3)))
		sometimes(g, 6, &list, []int32{}, []int32{1, 2, 1}, []int32{2, 7}, []int32{3, -1}, []int32{1, 2, 3, 4})
		return list
	}
	assigned := func(name string, list func() []int32) *kmsg.CreateTopicsRequest {
		r := create(name, count).Req.(*kmsg.CreateTopicsRequest)
		assign(&r.Topics[0], list)
		return r
	}
	out := []Step{g.step(assigned("$t", valid), 2)}
	for len(out) < g.steps {
		var s Step
		partition := pick(g, 0, g.Int31n(count))
		// Requests that leave the choice of brokers to the server are only validated.
		switch g.Intn(13) {
		case 0:
			r := assigned("$u", flawed)
			if r.ValidateOnly = true; g.one(2) {
				r.Topics[0] = kmsg.CreateTopicsRequestTopic{Topic: "$u", NumPartitions: 2, ReplicationFactor: pick[int16](g, 2, 3, 4, -1)}
			}
			s = g.step(r, 2)
		case 1:
			t := kmsg.CreatePartitionsRequestTopic{Topic: "$t", Count: count + pick[int32](g, 1, 1, 1, 0, 2)}
			for range pick(g, 1, 1, 1, 2, 0) {
				t.Assignment = append(t.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: flawed()})
			}
			r := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{t}, TimeoutMillis: 10000}
			if r.ValidateOnly = t.Assignment == nil || g.one(4); !r.ValidateOnly && t.Count == count+int32(len(t.Assignment)) {
				count = t.Count
			}
			s = g.step(r, 0)
		case 2, 3:
			r := reassign(partition, flawed())
			sometimes(g, 8, &r.Topics[0].Partitions[0].Replicas, nil)
			r.AllowReplicationFactorChange = !g.one(3)
			s = g.step(r, 0)
		case 4:
			r := elect("$t", partition)
			sometimes(g, 3, &r.ElectionType, 1)
			s = g.step(r, 0)
		case 5:
			r := kmsg.NewPtrListPartitionReassignmentsRequest()
			r.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: "$t", Partitions: []int32{partition}}}
			s = g.step(r, 0)
		case 6, 7:
			s = g.step(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: ptr("$t")}}}, 4)
		case 8:
			r := kmsg.NewPtrDescribeTopicPartitionsRequest()
			r.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "$t"}}
			s = g.step(r, 0)
		case 9, 10:
			s = g.produce("$t", partition, desc(Batch{Recs: []Rec{g.rec()}}))
		case 11:
			s = g.fetch("$t", partition, g.Int63n(3))
		case 12:
			s = pick(g, g.listOffsets("$t", partition, -1-g.Int63n(2)), g.deleteRecords("$t", partition, g.Int63n(3)))
		}
		out = append(out, s)
	}
	return out
}

// assign replaces a new topic's partition count and replication factor with an explicit replica assignment.
func assign(t *kmsg.CreateTopicsRequestTopic, list func() []int32) {
	for p := range t.NumPartitions {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: list()})
	}
	t.NumPartitions, t.ReplicationFactor = -1, -1
}

func reassign(partition int32, replicas []int32) *kmsg.AlterPartitionAssignmentsRequest {
	r := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	r.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "$t",
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}}}}
	return r
}

func elect(topic string, partitions ...int32) *kmsg.ElectLeadersRequest {
	r := kmsg.NewPtrElectLeadersRequest()
	r.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: partitions}}
	return r
}
