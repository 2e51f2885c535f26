// The area "legacy": the API versions and message formats that Kafka 4 removed (KIP-896).

package main

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// legacy leaves out version 0 of OffsetCommit and OffsetFetch, which Kafka serves only with ZooKeeper.
func (g *gen) legacy() []Step {
	// Kafka 3.9 does not limit future timestamps by default.
	configs := append([]string{"message.timestamp.after.max.ms", "3600000"}, pick(g, nil, nil,
		[]string{"message.timestamp.type", "LogAppendTime"}, neverCleaned("compact"),
		[]string{"compression.type", pick(g, "gzip", "snappy", "lz4", "zstd", "uncompressed")})...)
	out := []Step{create("$t", 1, configs...)}
	add := func(s Step, versions ...int16) { out = append(out, Step{Version: pick(g, versions...), Req: s.Req}) }
	for len(out) < g.steps {
		p := place{"$t", 0}
		if g.one(12) {
			p = pick(g, place{"$t", 1}, place{"$no", 0})
		}
		switch g.Intn(16) {
		case 0, 1, 2, 3:
			add(g.produce(p.topic, p.partition, desc(g.messageSet())), 0, 1, 2)
		case 4:
			add(g.produce(p.topic, p.partition, desc(Batch{Codec: int16(g.Intn(5)), Recs: []Rec{g.rec(), g.rec()}})), 7)
		case 5, 6, 7, 8:
			add(g.fetch(p.topic, p.partition, int64(g.Intn(8)-1)), 0, 1, 2, 3, 10)
		case 9:
			r := listOffsetsRequest(p.topic, p.partition, pick(g, int64(-1), -1, -2, -2, -3, 0, 5000, now+10000000))
			r.Topics[0].Partitions[0].MaxNumOffsets = pick(g, int32(1), 1, 0, 5)
			add(Step{Req: r}, 0)
		case 10:
			add(g.epochEnd(p.topic, p.partition), 0, 1)
		case 11:
			r := g.commit("$g", p.topic)
			r.Topics[0].Partitions = r.Topics[0].Partitions[:1] // Kafka 3.9 and 4 differ on duplicates
			add(Step{Req: r}, 1)
			add(Step{Req: &kmsg.OffsetFetchRequest{Group: "$g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "$t", Partitions: []int32{0}}}}}, 1)
		case 12:
			add(create(pick(g, "$a", "$a", "$a/b"), pick(g, int32(1), 2, 0, -1)), 0, 1)
		case 13:
			add(Step{Req: &kmsg.DeleteTopicsRequest{TopicNames: []string{"$a"}, TimeoutMillis: 5000}}, 0)
		case 14:
			add(Step{Req: &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: 2,
				ResourceName: p.topic, ConfigNames: []string{"cleanup.policy", "retention.ms"}}}}}, 0)
		case 15:
			add(Step{Req: &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: "$a", Partitions: []int32{0}}}}}, 0)
		}
	}
	return out
}

func (g *gen) messageSet() Batch {
	b := Batch{Magic: ptr(int8(g.Intn(2))), Codec: pick(g, int16(0), 0, 1, 2, 3)}
	if *b.Magic == 0 && b.Codec == 3 {
		b.Codec = 0 // the lz4 library cannot write the wrong checksum of that format (KIP-57)
	}
	for range 1 + g.Intn(3) {
		b.Recs = append(b.Recs, g.rec())
	}
	switch g.Intn(24) {
	case 0:
		b.BadCRC = true
	case 1:
		b.Cut = 1 + g.Intn(40)
	case 2:
		b.Junk = 1 + g.Intn(40)
	case 3:
		b.Recs[0].Pad = 3000
	case 4:
		b.Recs = nil
	case 5:
		b.Magic = nil
	}
	return b
}

// messages returns a message set of magic 0 or 1.
func (b Batch) messages(s *session) (raw []byte) {
	for i, r := range b.Recs {
		raw = append(raw, b.message(int64(i), 0, when(r.T, s.start), r.key(), r.value())...)
	}
	if b.Codec != 0 {
		raw = b.message(int64(len(b.Recs)-1), b.Codec, 0, nil, pack(b.Codec, raw))
	}
	return append(raw[:max(0, len(raw)-b.Cut)], make([]byte, b.Junk)...)
}

func (b Batch) message(offset int64, codec int16, time int64, key, value []byte) []byte {
	m := kmsg.MessageV1{Offset: offset, Magic: *b.Magic, Attributes: int8(b.Attrs | codec), Timestamp: time, Key: key, Value: value}
	raw := m.AppendTo(nil)
	if m.Magic == 0 {
		raw = slices.Delete(raw, 18, 26) // the timestamp
	}
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[12:], crc32.ChecksumIEEE(raw[16:]))
	if b.BadCRC {
		raw[12]++
	}
	return raw
}

// decodeMessage returns a message of magic 0 or 1, with those inside it, in comparable form.
func decodeMessage(raw []byte, s *session) obj {
	crc := crc32.ChecksumIEEE(raw[16:])
	if raw[16] == 0 {
		raw = slices.Concat(raw[:18], make([]byte, 8), raw[18:])
	}
	var m kmsg.MessageV1
	if err := m.ReadFrom(raw); err != nil {
		return obj{"Broken": err.Error()}
	}
	out := obj{"Magic": int64(m.Magic), "Offset": m.Offset, "Flags": int64(m.Attributes), "Time": m.Timestamp,
		"Key": text(m.Key), "CRCRight": crc == uint32(m.CRC)}
	if codec := int16(m.Attributes & 7); codec == 0 {
		out["Value"] = text(m.Value)
	} else if inner, err := unpack(codec, m.Value); err == nil {
		out["Messages"] = decode(inner, s)
	}
	return out
}
