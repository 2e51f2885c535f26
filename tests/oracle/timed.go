// The setup "timed": changes to groups that happen between requests. Its brokers check for expired offsets
// continuously.

package main

import "github.com/twmb/franz-go/pkg/kmsg"

// patterns subscribes by a regex. Kafka resolves it in the background, so only the answers after a pause count.
func (g *gen) patterns() []Step {
	s := g.managed(1)
	m := s.members[0]
	s.isCareful, m.topics = true, []string{}
	pattern := pick(g, "$.*", "$t", "$[^t]", "$t|__consumer_.*", ".*_offsets", "(?i)$T")
	for pause := range 2 {
		s.consumerHeartbeat(m, true).SubscribedTopicRegex = &pattern
		step := &s.out[len(s.out)-1]
		step.Version, step.Pause, step.Unseen = 1, 2*pause, pause == 0
	}
	return s.out
}

// expiry commits offsets with a short retention, and looks at them in each phase of a rebalance.
func (g *gen) expiry() []Step {
	s := &groupScript{gen: g, out: []Step{create("$t", 3), create("$u", 1)}, isCareful: true}
	for _, topic := range []string{"$t", "$u"} {
		m := &member{label: g.label(), topics: []string{topic}}
		s.rename(m)
		s.members = append(s.members, m)
	}
	a, b := s.members[0], s.members[1]
	s.join(a)
	s.join(b)
	s.join(a)
	s.sync(a)
	s.sync(b)
	for _, topic := range []string{"$t", "$u"} {
		s.add(a, &kmsg.OffsetCommitRequest{Group: "$g", MemberID: a.id, Generation: lately, RetentionTimeMillis: 50,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5}}}}}, 0).Version = 3
	}
	leave := func() { s.add(a, &kmsg.LeaveGroupRequest{Group: "$g", MemberID: a.id}, 0).Version = 1 }
	resubscribe := func() { a.topics = b.topics; s.join(a) }
	for _, phase := range []func(){pick(g, leave, resubscribe), func() { s.join(b) }, func() { s.sync(a); s.sync(b) }} {
		phase()
		s.out = append(s.out, Step{Version: 5, Pause: 2, Req: &kmsg.OffsetFetchRequest{Group: "$g"}})
	}
	return s.out
}
