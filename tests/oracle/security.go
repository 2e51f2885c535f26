// The areas of the setup "secure". Scripts run side by side, so each ACL and filter has a principal or a name of its
// own run.

package main

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	acl       = kmsg.CreateACLsRequestCreation
	aclFilter = kmsg.DeleteACLsRequestFilter
)

const (
	anyCode = 1 // in a filter
	hour    = int64(3_600_000)
)

func allow(principal string, operation kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) acl {
	return acl{Principal: principal, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral}
}

func filterOf(a acl) aclFilter {
	return aclFilter{Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.PermissionType,
		ResourceType: a.ResourceType, ResourceName: &a.ResourceName, ResourcePatternType: a.ResourcePatternType}
}

func allOf(principal string) aclFilter {
	return aclFilter{Principal: &principal, Operation: anyCode, PermissionType: anyCode, ResourceType: anyCode, ResourcePatternType: anyCode}
}

func describeACLs(f aclFilter) *kmsg.DescribeACLsRequest {
	return &kmsg.DescribeACLsRequest{Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType,
		ResourceType: f.ResourceType, ResourceName: f.ResourceName, ResourcePatternType: f.ResourcePatternType}
}

func (g *gen) grant(acls ...acl) Step { return g.step(&kmsg.CreateACLsRequest{Creations: acls}, 1) }

func (g *gen) revoke(filters ...aclFilter) Step {
	return g.step(&kmsg.DeleteACLsRequest{Filters: filters}, 1)
}

func (s Step) by(user string) Step {
	if r, ok := s.Req.(*kmsg.DescribeUserSCRAMCredentialsRequest); ok && user != "" && r.Users == nil {
		r.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{} // Kafka never answers if it denies a null list
	}
	s.By = user
	return s
}

// some returns a short, rarely empty list of generated elements.
func some[T any](g *gen, one func() T) []T {
	list := []T{}
	for range pick(g, 1, 1, 1, 1, 2, 2, 3, 0) {
		list = append(list, one())
	}
	return list
}

// sometimes replaces *value by one of `others` with probability 1/n.
func sometimes[T any](g *gen, n int, value *T, others ...T) {
	if g.one(n) {
		*value = pick(g, others...)
	}
}

// right generates a valid ACL for alice, on a resource name that the other areas use.
func (g *gen) right() acl {
	kind := pick[kmsg.ACLResourceType](g, 2, 2, 2, 3, 4, 5)
	names := map[kmsg.ACLResourceType][]string{2: {"$t", "$t", "$u", "$a", "$b", "$no", "*"}, 3: {"$g", "*"}, 4: {"kafka-cluster"}, 5: {"$x", "*"}}
	a := allow("User:$alice", pick[kmsg.ACLOperation](g, 2, 2, 2, 3, 3, 4, 4, 5, 6, 7, 8, 8, 9, 10, 11, 12), kind, pick(g, names[kind]...))
	if kind != kmsg.ACLResourceTypeCluster && g.one(3) {
		a.ResourcePatternType, a.ResourceName = kmsg.ACLResourcePatternTypePrefixed, pick(g, "$", "$", a.ResourceName)
	}
	sometimes(g, 3, &a.PermissionType, kmsg.ACLPermissionTypeDeny)
	sometimes(g, 6, &a.Host, "127.0.0.1", "10.0.0.1")
	return a
}

// rights generates a script of another area, sent by a user whose ACLs change between steps.
func (g *gen) rights() []Step {
	held := []acl{g.right(), g.right()}
	for _, kind := range []kmsg.ACLResourceType{2, 3, 5} {
		if !g.one(3) {
			held = append(held, allow("User:$alice", kmsg.ACLOperationAll, kind, "*"))
		}
	}
	script := areas[pick(g, "topics", "configs", "groups", "txn", "other", "sessions")](g)
	out := []Step{script[0], g.grant(held...)}
	for _, s := range script[1:] {
		switch g.Intn(8) {
		case 0:
			held = append(held, g.right(), g.right())
			out = append(out, g.grant(held[len(held)-2:]...))
		case 1:
			out = append(out, g.revoke(filterOf(pick(g, held...))))
		}
		if !g.one(5) || s.is(kmsg.Fetch) { // in kaas, a fetch session serves only its own user
			s = s.by("$alice")
		}
		out = append(out, s)
	}
	return out
}

// acls creates, lists and deletes ACLs.
func (g *gen) acls() (out []Step) {
	made := []acl{g.right()}
	flawed := func(a acl) acl {
		sometimes(g, 20, &a.ResourceType, 0, 1, 4, 6, 7, 99)
		sometimes(g, 20, &a.ResourceName, "", "*", "$ä b")
		sometimes(g, 30, &a.ResourcePatternType, 0, 1, 2, 4, 99)
		sometimes(g, 10, &a.Principal, "User:$bob", "$alice", "Group:$alice", "user:$alice", ":$alice", "$:")
		sometimes(g, 20, &a.Host, "", "localhost", "::1", "10.0.0.0/8")
		sometimes(g, 20, &a.Operation, 0, 1, 13, 14, 99)
		sometimes(g, 40, &a.PermissionType, 0, 1, 99)
		return a
	}
	creation := func() acl {
		made = append(made, flawed(pick(g, g.right(), g.right(), pick(g, made...))))
		return made[len(made)-1]
	}
	filter := func() aclFilter {
		f := filterOf(flawed(pick(g, made...)))
		sometimes(g, 2, &f.ResourceType, anyCode)
		sometimes(g, 2, &f.ResourceName, nil, nil, ptr("$t"), ptr("$tt"))
		sometimes(g, 2, &f.ResourcePatternType, anyCode, kmsg.ACLResourcePatternTypeMatch)
		sometimes(g, 2, &f.Host, nil)
		sometimes(g, 2, &f.Operation, anyCode)
		sometimes(g, 2, &f.PermissionType, anyCode)
		return f
	}
	for len(out) < g.steps {
		var s Step
		switch g.Intn(5) {
		case 0, 1:
			s = g.grant(some(g, creation)...)
		case 2:
			s = g.revoke(some(g, filter)...)
		default:
			s = g.step(describeACLs(pick(g, filter(), filter(), allOf("User:$alice"))), 1)
		}
		sometimes(g, 8, &s.By, "$alice")
		out = append(out, s)
	}
	return out
}

// users changes and lists SCRAM credentials, and logs in with them.
func (g *gen) users() (out []Step) {
	name := func() string { return pick(g, "$q", "$q", "$q", "$r", "$r", "$s t", "") }
	mechanism := func() int8 { return pick[int8](g, 1, 1, 1, 1, 1, 2, 2, 2, 0, 3) }
	for len(out) < g.steps {
		sender := pick(g, "", "", "", "", "", "", "$alice")
		switch g.Intn(4) {
		case 0, 1:
			r := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
			for _, user := range some(g, name) {
				if g.one(3) {
					r.Deletions = append(r.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: mechanism()})
					continue
				}
				c := credential(user)
				c.Mechanism = mechanism()
				sometimes(g, 4, &c.Iterations, -1, 0, 4095, 8192, 16384, 16385)
				sometimes(g, 15, &c.Salt, nil)
				sometimes(g, 8, &c.SaltedPassword, nil, []byte("another"))
				r.Upsertions = append(r.Upsertions, c)
			}
			out = append(out, g.step(r, 0).by(sender))
		case 2:
			r := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
			for _, user := range some(g, name) {
				r.Users = append(r.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: user})
			}
			out = append(out, g.step(r, 0).by(sender))
		case 3:
			out = append(out, g.step(kmsg.NewPtrListGroupsRequest(), 0).by(name()))
		}
	}
	return out
}

// tokens issues, renews, expires and lists delegation tokens, and logs in with them.
func (g *gen) tokens() (out []Step) {
	token := func() string { return fmt.Sprint("@", 1+g.Intn(max(1, g.labels))) }
	period := func() int64 { return pick(g, -1, -1, -2, 2*hour, 30*hour, 1000*hour, 1<<63-1) }
	principal := func() kmsg.CreateDelegationTokenRequestRenewer {
		p := kmsg.CreateDelegationTokenRequestRenewer{PrincipalType: "User", PrincipalName: pick(g, "$alice", "$bob", "$q", "$q")}
		sometimes(g, 12, &p.PrincipalType, "Group", "")
		return p
	}
	for len(out) < g.steps {
		var s Step
		switch g.Intn(min(9, 1+2*len(out))) {
		case 0, 1:
			r := &kmsg.CreateDelegationTokenRequest{Renewers: some(g, principal), MaxLifetimeMillis: pick(g, 0, period(), period())}
			if s = g.step(r, 1); g.one(3) {
				owner := principal()
				sometimes(g, 8, &owner.PrincipalName, "")
				s.Version, r.OwnerPrincipalType, r.OwnerPrincipalName = 3, &owner.PrincipalType, &owner.PrincipalName
			}
			s.As = g.label()
		case 2, 3:
			a := allow("User:"+pick(g, regulars...), pick[kmsg.ACLOperation](g, 2, 8, 13, 14), kmsg.ACLResourceTypeUser, "User:"+principal().PrincipalName)
			if g.one(4) {
				a.ResourceType, a.ResourceName = kmsg.ACLResourceTypeDelegationToken, token()
			}
			out = append(out, g.grant(a))
			continue
		case 4:
			s = g.step(&kmsg.RenewDelegationTokenRequest{HMAC: []byte(hmacOf(token())), RenewTimeMillis: pick(g, 0, period(), period())}, 1)
		case 5:
			s = g.step(&kmsg.ExpireDelegationTokenRequest{HMAC: []byte(hmacOf(token())), ExpiryPeriodMillis: pick(g, 0, period(), period())}, 1)
		default:
			r := kmsg.NewPtrDescribeDelegationTokenRequest()
			if g.one(2) {
				r.Owners = some(g, func() kmsg.DescribeDelegationTokenRequestOwner {
					return kmsg.DescribeDelegationTokenRequestOwner(principal())
				})
			}
			s = g.step(r, 1)
		}
		s.By = pick(g, regulars...)
		sometimes(g, 6, &s.By, "", token(), token())
		out = append(out, s)
	}
	return out
}

// securityOddities adds the causes of security requests that field names alone do not show.
func securityOddities(r kmsg.Request, out map[string]bool) {
	_, creates := r.(*kmsg.CreateACLsRequest)
	clone(reflect.ValueOf(r), "", func(field string, v reflect.Value) {
		switch text := fmt.Sprint(v); {
		case strings.HasPrefix(v.Type().Name(), "ACL") && (text == "UNKNOWN" || creates && (text == "ANY" || text == "MATCH")):
			out["badcode"] = true
		case field == "SaltedPassword" && v.Len() == 0:
			out["nopassword"] = true
		}
	})
}
