// The setup "cleaned": fetches after compaction and retention, which its brokers run continuously.

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const minute = 60_000

// A history fills a partition with plain, idempotent and transactional batches, in segments that roll by their
// timestamps.
type history struct {
	*gen
	out       []Step
	end       int64
	ageMs     int64
	producers [2]int // the labels of an idempotent and a transactional producer
	sequences [2]int32
	isOpen    bool
}

func (g *gen) history() *history {
	h := &history{gen: g, ageMs: 1200 * minute, producers: [2]int{g.label(), g.label()}}
	h.out = []Step{create("$t", 1, "segment.ms", fmt.Sprint(10*minute)), g.initProducer(h.producers[0], ""), g.initProducer(h.producers[1], "$x")}
	for len(h.out) < g.steps {
		h.ageMs -= pick(g, int64(0), 20*minute)
		pick(g, h.plain, h.plain, h.plain, h.idempotent, h.transactional, h.endTransaction)()
	}
	h.endTransaction()
	h.ageMs = -30 * minute // starts the active segment, which is never compacted
	h.plain()
	return h
}

func (h *history) write(b Batch) *kmsg.ProduceRequest {
	b.Codec = int16(pick(h.gen, 0, 0, 0, 1, 2, 3, 4))
	for range pick(h.gen, 1, 1, 3) {
		b.Recs = append(b.Recs, Rec{T: now - h.ageMs, K: ptr(pick(h.gen, "a", "a", "a", "b", "c")), V: pick(h.gen, ptr("v"), ptr("w"), ptr("x"), nil)})
	}
	for i, producer := range h.producers {
		if b.Producer == int64(producer) {
			b.Seq = h.sequences[i]
			h.sequences[i] += int32(len(b.Recs))
		}
	}
	step := h.produce("$t", 0, desc(b))
	step.Version = 11 // later versions raise the producer's epoch with each transaction
	h.out, h.end = append(h.out, step), h.end+int64(len(b.Recs))
	return step.Req.(*kmsg.ProduceRequest)
}

func (h *history) plain()      { h.write(Batch{}) }
func (h *history) idempotent() { h.write(Batch{Producer: int64(h.producers[0])}) }

func (h *history) transactional() {
	h.isOpen = true
	h.out = append(h.out, Step{Version: 3, Req: &kmsg.AddPartitionsToTxnRequest{TransactionalID: "$x", ProducerID: pid + int64(h.producers[1]),
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "$t", Partitions: []int32{0}}}}})
	h.write(Batch{Attrs: 16, Producer: int64(h.producers[1])}).TransactionID = ptr("$x")
}

func (h *history) endTransaction() {
	if !h.isOpen {
		return
	}
	h.isOpen, h.end = false, h.end+1
	end := &kmsg.EndTxnRequest{TransactionalID: "$x", ProducerID: pid + int64(h.producers[1]), Commit: h.one(2)}
	// The marker must come before the next batch.
	h.out = append(h.out, Step{Version: 3, Req: end}, Step{Version: 2, Pause: 1, Req: listOffsetsRequest("$t", 0, -1)})
}

// after changes settings, waits for their effect, and then reads from every offset.
func (h *history) after(configs ...string) []Step {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "$t"}
	for i := 0; i < len(configs); i += 2 {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: configs[i], Value: &configs[i+1]})
	}
	alter := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	out := append(h.out, Step{Req: alter}, Step{Version: 2, Pause: 8, Req: listOffsetsRequest("$t", 0, -2)})
	for offset := range h.end {
		step := h.fetch("$t", 0, offset)
		step.Version = max(step.Version, 10) // earlier versions cannot read zstd
		step.Req.(*kmsg.FetchRequest).IsolationLevel = int8(h.Intn(2))
		out = append(out, step)
	}
	return out
}

func (g *gen) compaction() []Step {
	return g.history().after("cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0")
}

func (g *gen) retention() []Step {
	return g.history().after("retention.ms", fmt.Sprint(pick(g, 5, 1110, 1170)*minute))
}

// versions generates the requests with which tools detect a broker's version and features.
func (g *gen) versions() []Step {
	apiVersions := &kmsg.ApiVersionsRequest{ClientSoftwareName: "oracle", ClientSoftwareVersion: "1"}
	configs := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: "1", ConfigNames: []string{"inter.broker.protocol.version", "zookeeper.connect", "delete.topic.enable"}}}}
	return []Step{g.step(apiVersions, 0), g.step(apiVersions, 3), g.step(configs, 1)}
}
