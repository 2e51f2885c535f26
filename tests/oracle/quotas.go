// Steps about quotas. Scripts run side by side, so each has its own names and addresses.

package main

import "github.com/twmb/franz-go/pkg/kmsg"

func (g *gen) entityTypes() []string {
	types := pick(g, []string{"user"}, []string{"client-id"}, []string{"user", "client-id"}, []string{"ip"}, []string{"ip"})
	sometimes(g, 5, &types, []string{"x"}, []string{""}, []string{}, []string{"user", "user"}, []string{"ip", "ip"},
		[]string{"ip", "user"}, []string{"client-id", "ip"}, []string{"ip", "x"})
	return types
}

func (g *gen) entityName(entityType string) *string {
	name := pick(g, "$q", "$q", "$r", "$")
	if entityType == "ip" {
		name = pick(g, "$ip4", "$ip4", "$ip4", "$ip6", "$ip6", "$ip6/64") // no host name, which Kafka would look up
	}
	sometimes(g, 20, &name, "")
	return &name
}

func (g *gen) alterQuotas() Step {
	r := kmsg.NewPtrAlterClientQuotasRequest()
	r.ValidateOnly = g.one(5)
	e := kmsg.NewAlterClientQuotasRequestEntry()
	keys := []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}
	for _, t := range g.entityTypes() {
		x := kmsg.AlterClientQuotasRequestEntryEntity{Type: t, Name: g.entityName(t)}
		if r.ValidateOnly && g.one(2) {
			x.Name = nil // only validated, because a default quota would affect all scripts
		}
		if t == "ip" {
			keys = []string{"connection_creation_rate"}
		}
		e.Entity = append(e.Entity, x)
	}
	for range pick(g, 1, 1, 1, 1, 2, 0) {
		o := kmsg.AlterClientQuotasRequestEntryOp{Key: pick(g, keys...), Value: pick(g, 1000000.0, 7), Remove: g.one(5)}
		sometimes(g, 6, &o.Key, "producer_byte_rate", "connection_creation_rate", "x", "")
		sometimes(g, 3, &o.Value, 5.5, 0, -1, 1<<31-1, 1<<31, 1e300)
		e.Ops = append(e.Ops, o)
	}
	r.Entries = append(r.Entries, e)
	if g.one(12) {
		r.Entries = append(r.Entries, e)
	}
	return g.step(r, 0)
}

func (g *gen) describeQuotas() Step {
	r := kmsg.NewPtrDescribeClientQuotasRequest()
	r.Strict = g.one(3)
	for _, t := range g.entityTypes() {
		x := kmsg.DescribeClientQuotasRequestComponent{EntityType: t, MatchType: pick[kmsg.QuotasMatchType](g, 0, 0, 0, 0, 1, 2, 2, 2, 3)}
		if (x.MatchType == 0) != g.one(12) {
			x.Match = g.entityName(t)
		}
		r.Components = append(r.Components, x)
	}
	return g.step(r, 0)
}
