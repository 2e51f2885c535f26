// Conditions under which `known` accepts a difference. Unlike a cause, a condition can depend on values and on earlier
// answers.

package main

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// isKnown says whether a difference is accepted whatever its cause is.
func (p *pair) isKnown(at int, d difference) bool {
	key := finding{p.script, at, d}.key()
	if accepted(key) {
		return true
	}
	for condition, holds := range p.conditions(at, d) {
		if holds && accepted(key+" if "+condition) {
			return true
		}
	}
	return false
}

func namesTopicRetention(configs any) bool {
	return slices.ContainsFunc(valuesOf[string](configs, "Name"), func(name string) bool {
		return name == "cleanup.policy" || strings.HasPrefix(name, "retention.")
	})
}

func (p *pair) conditions(at int, d difference) map[string]bool {
	step := p.script[at]
	all := map[string]bool{"Kafka is 3.9": *setupName == "legacy", "Kafka says 0": d.a == int64(0), "kaas says 0": d.b == int64(0), "kaas says now": d.b == int64(now)}
	for i, earlier := range p.script[:at] {
		if earlier.is(kmsg.LeaveGroup) && hasRestart(p.script[i+1:at+1]) {
			left := valuesOf[string](earlier.Req, "MemberID")
			if slices.ContainsFunc(valuesOf[string](step.Req, "MemberID"), func(id string) bool { return slices.Contains(left, id) }) {
				all["the member left before a restart"] = true
			}
		}
	}
	switch r := step.Req.(type) {
	case *kmsg.ApiVersionsRequest:
		all["the version is 3"] = step.Version == 3
	case *kmsg.ProduceRequest:
		for _, t := range r.Topics {
			if slices.ContainsFunc(t.Partitions, func(p kmsg.ProduceRequestTopicPartition) bool { return p.Records == nil }) {
				all["the records are null"] = true
			}
		}
		all["the topic has create times"] = !strings.Contains(fmt.Sprint(p.script[:at]), `"LogAppendTime"`)
		const outOfSequence, invalidEpoch, invalidState, invalidMapping, abortable = 45, 47, 48, 49, 120
		for i, earlier := range p.script[:at] {
			if earlier.is(kmsg.Produce) && hasCode(p.answers[i].plain, map[int64]bool{outOfSequence: true, invalidEpoch: true, invalidState: true, invalidMapping: true, abortable: true}) &&
				earlier.Req.(*kmsg.ProduceRequest).TransactionID != nil {
				all["a transactional batch was refused"] = true
			}
		}
	case *kmsg.AlterConfigsRequest:
		all["a resource is named twice"] = len(r.Resources) > len(valuesOf[string](r, "ResourceName"))
		all["the cluster-wide settings lose min.insync.replicas"] = slices.ContainsFunc(r.Resources, func(one kmsg.AlterConfigsRequestResource) bool {
			return one.ResourceType == kmsg.ConfigResourceTypeBroker && one.ResourceName == "" && !slices.Contains(valuesOf[string](one.Configs, "Name"), "min.insync.replicas")
		})
		all["a broker gets a topic's retention"] = slices.ContainsFunc(r.Resources, func(one kmsg.AlterConfigsRequestResource) bool {
			return one.ResourceType == kmsg.ConfigResourceTypeBroker && namesTopicRetention(one.Configs)
		})
	case *kmsg.IncrementalAlterConfigsRequest:
		all["a broker gets a topic's retention"] = slices.ContainsFunc(r.Resources, func(one kmsg.IncrementalAlterConfigsRequestResource) bool {
			return one.ResourceType == kmsg.ConfigResourceTypeBroker && namesTopicRetention(one.Configs)
		})
	case *kmsg.DescribeConfigsRequest:
		configs, _ := d.a.([]any)
		all["Kafka lists only min.insync.replicas"] = len(configs) == 1 && strings.Contains(fmt.Sprint(configs[0]), "Name:min.insync.replicas")
	case *kmsg.OffsetFetchRequest:
		all["an epoch has no member id"] = slices.ContainsFunc(r.Groups, func(g kmsg.OffsetFetchRequestGroup) bool { return g.MemberID == nil && g.MemberEpoch >= 0 })
	case *kmsg.DescribeShareGroupOffsetsRequest:
		all["the group id is empty"] = slices.Contains(valuesOf[string](r, "GroupID"), "")
		all["only finished records lie between"] = strings.HasSuffix(d.field, ".StartOffset") && p.areFinished(d.a.(int64), d.b.(int64))
	case *kmsg.ShareFetchRequest:
		if strings.HasSuffix(d.field, "AcquiredRecords.length") {
			a, b := d.inA.(obj)["AcquiredRecords"].([]any), d.inB.(obj)["AcquiredRecords"].([]any)
			all["kaas holds back only records that have failed twice"] = len(b) > 0 && len(a) == len(b)+1 &&
				reflect.DeepEqual(a[:len(b)], b) && a[len(b)].(obj)["DeliveryCount"].(int64) > 2
		}
	case *kmsg.ShareGroupHeartbeatRequest:
		all["the member has missed a response"] = r.MemberEpoch > 0 && r.MemberEpoch != lately
	case *kmsg.StreamsGroupHeartbeatRequest:
		all["kaas repeats the last assignment"] = p.repeatsTasks(at, d)
	}
	return all
}

// repeatsTasks says whether kaas gives a member the tasks that Kafka gave it last.
func (p *pair) repeatsTasks(at int, d difference) bool {
	r := p.script[at].Req.(*kmsg.StreamsGroupHeartbeatRequest)
	for i, step := range slices.Backward(p.script[:at]) {
		earlier, ok := step.Req.(*kmsg.StreamsGroupHeartbeatRequest)
		if answer, _ := p.answers[i].plain.(obj); ok && earlier.Group == r.Group && earlier.MemberID == r.MemberID && answer[d.field] != nil {
			return reflect.DeepEqual(answer[d.field], d.b)
		}
	}
	return false
}

// areFinished says whether no offset from `first` up to `end` can be delivered to the share group again. A `first` of
// -1 stands for the lowest offset that was acquired.
func (p *pair) areFinished(first, end int64) bool {
	deliveries := p.s[1].deliveries
	if first < 0 {
		first = slices.Min(append(slices.Collect(maps.Keys(deliveries)), end))
	}
	for first < end && deliveries[first] >= p.deliveryLimit() {
		first++
	}
	return first == end
}
