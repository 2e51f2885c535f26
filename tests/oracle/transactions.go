// The area "txn": one transactional id, whose producer sends mostly valid requests.

package main

import "github.com/twmb/franz-go/pkg/kmsg"

// A txnScript guesses the state of the producer, so that most of its requests succeed.
type txnScript struct {
	*gen
	producer  int // the label of the producer id
	epoch     int16
	isOpen    bool
	added     map[int32]bool
	sequences map[int32]int32
}

func (g *gen) txn() []Step {
	x := &txnScript{gen: g, producer: g.label()}
	x.finish(true)
	x.epoch = 0
	out := []Step{create("$t", 2), g.initProducer(x.producer, "$x")}
	out[1].Req.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis = 600_000 // outlasts a restart
	for len(out) < g.steps {
		next := pick(g, x.initialise, x.addPartitions, x.addPartitions, x.write, x.write, x.write, x.write, x.addOffsets,
			x.commitOffsets, x.commitOffsets, x.end, x.end, x.interfere, x.read, x.read, x.read, x.describe, x.describe)
		s := next()
		if out = append(out, s); g.one(10) && s.Req.Key() != kmsg.InitProducerID.Int16() {
			out = append(out, Step{Version: s.Version, Req: copyOf(s.Req)}) // a retry
		}
	}
	return out
}

// finish resets the tracked state after a transaction. `bumps` says whether the producer epoch rises.
func (x *txnScript) finish(bumps bool) {
	x.isOpen, x.added = false, map[int32]bool{}
	if bumps {
		x.epoch, x.sequences = x.epoch+1, map[int32]int32{}
	}
}

// identity returns the transactional id, producer id and epoch for a request, and whether all are correct.
func (x *txnScript) identity() (name string, id int64, epoch int16, isRight bool) {
	name, id, epoch = "$x", pid+int64(x.producer), x.epoch
	if x.one(10) {
		epoch = pick(x.gen, epoch-1, epoch-1, epoch+1, 0, -1, -2, 32767)
	}
	if x.one(25) {
		id = pick(x.gen, -1, -2, stranger)
	}
	if x.one(25) {
		name = pick(x.gen, "", "$other")
	}
	return name, id, epoch, name == "$x" && id == pid+int64(x.producer) && epoch == x.epoch
}

// stranger is a producer id that no coordinator has given out.
const stranger int64 = pid + 99

func (x *txnScript) initialise() Step {
	s := x.initProducer(0, "$x")
	r := s.Req.(*kmsg.InitProducerIDRequest)
	isRight := true
	if s.Version >= 3 && x.one(2) {
		*r.TransactionalID, r.ProducerID, r.ProducerEpoch, isRight = x.identity()
	}
	if x.one(6) {
		r.TransactionTimeoutMillis = pick(x.gen, int32(0), -1, 900_001)
	} else if r.TransactionTimeoutMillis = pick(x.gen, int32(600_000), 900_000); isRight {
		if x.isOpen && r.ProducerID == -1 {
			x.finish(true)
		}
		x.finish(true)
	}
	return s
}

func (x *txnScript) addPartitions() Step {
	name, id, epoch, isRight := x.identity()
	topics := []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "$t", Partitions: pick(x.gen, []int32{0}, []int32{0, 1}, []int32{1}, []int32{1, 1}, nil)}}
	r := &kmsg.AddPartitionsToTxnRequest{}
	s := x.step(r, 0)
	if x.one(6) {
		isRight = false
		topics = append(topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: pick(x.gen, "$t", "$no", "", "__consumer_offsets"),
			Partitions: []int32{pick(x.gen, int32(77), -1)}})
	}
	if s.Version < 4 {
		r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Topics = name, id, epoch, topics
	} else {
		one := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, VerifyOnly: x.one(3)}
		for _, t := range topics {
			one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic(t))
		}
		r.Transactions, isRight = append(r.Transactions, one), isRight && !one.VerifyOnly
	}
	x.isOpen = x.isOpen || isRight
	for _, p := range topics[0].Partitions {
		x.added[p] = x.added[p] || isRight
	}
	return s
}

func (x *txnScript) write() Step {
	s := x.produce("$t", 0, nil)
	r := s.Req.(*kmsg.ProduceRequest)
	r.Topics[0].Partitions = nil
	name, _, _, _ := x.identity()
	if !x.one(20) {
		r.TransactionID = &name
	}
	for _, p := range pick(x.gen, []int32{0}, []int32{0}, []int32{1}, []int32{1}, []int32{0, 1}, []int32{1, 7}) {
		_, _, epoch, _ := x.identity()
		b := Batch{Attrs: 16, Producer: int64(x.producer), Epoch: epoch, Seq: x.sequences[p], Recs: []Rec{{V: ptr("v")}}}
		if x.one(20) {
			// With a higher epoch the partition would refuse all markers, which the servers repeat at different times.
			b.Attrs, b.Epoch = 0, min(epoch, x.epoch)
		}
		isRight := name == "$x" && r.TransactionID != nil && epoch == x.epoch
		if isRight && b.Attrs != 0 && s.Version >= 12 {
			x.isOpen, x.added[p] = true, true
		}
		if x.one(10) {
			b.Seq += pick(x.gen, int32(1), -1)
		} else if isRight && x.added[p] == (b.Attrs != 0) {
			x.sequences[p]++
		}
		r.Topics[0].Partitions = append(r.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: desc(b)})
	}
	return s
}

func (x *txnScript) addOffsets() Step {
	name, id, epoch, isRight := x.identity()
	x.isOpen = x.isOpen || isRight
	return x.step(&kmsg.AddOffsetsToTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: "$g"}, 0)
}

func (x *txnScript) commitOffsets() Step {
	name, id, epoch, isRight := x.identity()
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group = name, id, epoch, "$g"
	t := kmsg.TxnOffsetCommitRequestTopic{Topic: "$t", TopicID: named("$t")}
	switch x.Intn(25) {
	case 0:
		r.Group, isRight = "", false
	case 1:
		t.Topic, t.TopicID, isRight = "$no", named("$no"), false
	case 2, 3:
		r.Generation, r.MemberID, r.InstanceID = pick(x.gen, int32(-1), 0, 1), pick(x.gen, "", "m"), pick(x.gen, nil, ptr("i"))
	}
	for _, p := range pick(x.gen, []int32{0}, []int32{0}, []int32{1}, []int32{0, 1}, []int32{0, 0}, []int32{7, 0}) {
		t.Partitions = append(t.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: p, Offset: int64(x.Intn(9)) - 1,
			LeaderEpoch: -1, Metadata: pick(x.gen, nil, ptr("m"))})
	}
	r.Topics = append(r.Topics, t)
	s := x.step(r, 0)
	x.isOpen = x.isOpen || isRight && s.Version >= 5
	return s
}

func (x *txnScript) end() Step {
	name, id, epoch, isRight := x.identity()
	commits := x.one(2)
	s := x.step(&kmsg.EndTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Commit: commits}, 0)
	if isRight && (x.isOpen || !commits) {
		x.finish(s.Version >= 5)
	}
	return s
}

// interfere generates a request that a consumer or an administrator sends during the transaction.
func (x *txnScript) interfere() Step {
	switch x.Intn(4) {
	case 0:
		return x.step(x.commit("$g", "$t"), 2)
	case 1:
		t := kmsg.OffsetDeleteRequestTopic{Topic: "$t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}
		return x.step(&kmsg.OffsetDeleteRequest{Group: "$g", Topics: []kmsg.OffsetDeleteRequestTopic{t}}, 0)
	}
	// The epochs of the real coordinators differ between the servers, but all are above -1.
	m := kmsg.WriteTxnMarkersRequestMarker{ProducerID: pid + int64(x.producer), ProducerEpoch: max(0, x.epoch-int16(x.Intn(2))),
		CoordinatorEpoch: -1, Committed: x.one(2), TransactionVersion: int8(x.Intn(3))}
	if x.one(3) {
		m.ProducerID, m.CoordinatorEpoch = stranger, int32(x.Intn(3))
	}
	m.Topics = append(m.Topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: "$t", Partitions: pick(x.gen, []int32{0}, []int32{0}, []int32{1, 7})})
	return x.step(&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{m}}, 0)
}

func (x *txnScript) read() (s Step) {
	switch x.Intn(3) {
	case 0:
		s = x.fetch("$t", int32(x.Intn(2)), int64(x.Intn(1+x.Intn(5))))
		s.Req.(*kmsg.FetchRequest).IsolationLevel = int8(x.Intn(2))
	case 1:
		s = x.listOffsets("$t", int32(x.Intn(2)), pick(x.gen, int64(-1), -2, -3, 0, 1))
		s.Req.(*kmsg.ListOffsetsRequest).IsolationLevel = int8(x.Intn(2))
	default:
		s = x.offsets("$g", "$t")
	}
	return s
}

func (x *txnScript) describe() Step {
	switch x.Intn(3) {
	case 0:
		ids := pick(x.gen, []string{"$x"}, []string{"$x"}, []string{"$x", "$x"}, []string{"$none"}, []string{""})
		return x.step(&kmsg.DescribeTransactionsRequest{TransactionalIDs: ids}, 0)
	case 1:
		return x.step(&kmsg.ListTransactionsRequest{
			StateFilters:           pick(x.gen, nil, []string{"Ongoing"}, []string{"Empty", "Dead"}, []string{"x", "x", "ongoing"}),
			ProducerIDFilters:      pick(x.gen, nil, nil, []int64{-1}),
			DurationFilterMillis:   pick(x.gen, int64(-1), -1, 1_000_000),
			TransactionalIDPattern: pick(x.gen, nil, ptr(""), ptr("$."), ptr("x"), ptr("(")),
		}, 0)
	}
	t := kmsg.DescribeProducersRequestTopic{Topic: pick(x.gen, "$t", "$t", "$t", "$no", ""), Partitions: []int32{int32(x.Intn(3))}}
	return x.step(&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{t}}, 0)
}

// initialising names the situation of an InitProducerId request, if it has one.
func (p *pair) initialising(r *kmsg.InitProducerIDRequest) string {
	if r.TransactionalID == nil || r.ProducerEpoch == -1 {
		return ""
	}
	describe := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{*r.TransactionalID}}
	var t kmsg.DescribeTransactionsResponseTransactionState
	eventually(func() bool {
		t = must(p.s[1].ask(-1, describe, 0)).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
		return !passing[int64(t.ErrorCode)]
	})
	if t.State == "Ongoing" && t.ProducerID == r.ProducerID && t.ProducerEpoch != r.ProducerEpoch {
		return "a fenced producer initialises during its successor's transaction"
	}
	return ""
}
