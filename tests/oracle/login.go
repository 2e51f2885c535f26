// Steps that are sent by a user. All others go to the open listener, whose clients are super users.

package main

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// regulars are the users that are created at their first step, and keep their connections. Other users log in again for
// each step.
var regulars = []string{"$alice", "$bob"}

const saltedPassword = "the salted password of all users"

var errLogin = errors.New("the log-in is refused")

func credential(user string) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
	return kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: user, Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte(saltedPassword)}
}

// by returns the sender for a connection of a user, or of a delegation token.
func (s *session) by(user string, on int) sender {
	regular := slices.Index(regulars, user)
	if regular >= 0 && !slices.Contains(s.users, user) {
		s.users = append(s.users, user)
		s.ask(-1, &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{credential(s.in(user))}}, 0)
		s.inForce()
	}
	key := [2]int{-2 - regular, on} // negative, to differ from the keys of broker connections
	if c := s.conns[key]; c != nil && regular >= 0 && !c.dead.Load() {
		return c.send
	} else if c != nil {
		c.Close()
	}
	c := must(dial(s.saslAddr))
	s.conns[key] = c
	if !s.logIn(c, user) {
		c.dead.Store(true)
		return func(kmsg.Request, int16) (kmsg.Response, error) { return nil, errLogin }
	}
	return c.send
}

// logIn authenticates with SCRAM-SHA-256 (RFC 5802).
func (s *session) logIn(c *conn, user string) bool {
	exchange := func(message string) string {
		r, err := c.do(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte(message)}, 1)
		if err != nil {
			return ""
		}
		return string(r.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes)
	}
	sign := func(key []byte, text string) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	b64, isToken := base64.StdEncoding, strings.HasPrefix(user, "@")
	first := "n=" + strings.NewReplacer("=", "=3D", ",", "=2C").Replace(s.in(user)) + ",r=" + nonce()
	if isToken {
		first += ",tokenauth=true"
	}
	c.do(&kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-256"}, 1)
	challenge := exchange("n,," + first)
	parts := strings.Split(challenge, ",") // nonce, salt, iterations
	if len(parts) < 3 {
		return false
	}
	salted := []byte(saltedPassword)
	if isToken {
		password := b64.EncodeToString([]byte(s.in(hmacOf(user))))
		salted = must(pbkdf2.Key(sha256.New, password, must(b64.DecodeString(parts[1][2:])), must(strconv.Atoi(parts[2][2:])), sha256.Size))
	}
	final, proof := "c=biws,"+parts[0], sign(salted, "Client Key")
	stored := sha256.Sum256(proof)
	subtle.XORBytes(proof, proof, sign(stored[:], first+","+challenge+","+final))
	return strings.HasPrefix(exchange(final+",p="+b64.EncodeToString(proof)), "v=")
}

func hmacOf(token string) string { return token + " hmac" }

// issued learns the id and the password of a delegation token.
func (s *session) issued(label int, r *kmsg.CreateDelegationTokenResponse) {
	if token := fmt.Sprint("@", label); r.ErrorCode == 0 {
		s.members[token], s.members[hmacOf(token)] = r.TokenID, string(r.HMAC)
	}
}

func (s Step) changesAccess() bool {
	return s.is(kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterUserSCRAMCredentials, kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken)
}

// inForce waits until earlier changes of ACLs, users and tokens are in effect. Kafka applies them after it has
// responded, but in order, so it is enough to create a marker ACL and wait for that. kaas must apply them before it
// responds.
func (s *session) inForce() {
	if !s.isKafka() {
		return
	}
	marker := allow(s.in("User:$marker"), kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "probe-"+nonce())
	s.ask(-1, &kmsg.CreateACLsRequest{Creations: []acl{marker}}, 1)
	eventually(func() bool {
		return len(must(s.ask(-1, describeACLs(filterOf(marker)), 1)).(*kmsg.DescribeACLsResponse).Resources) > 0
	})
}

// removeACLs deletes the ACLs of this run, which would slow down later runs.
func (s *session) removeACLs() {
	r := kmsg.NewPtrDeleteACLsRequest()
	for _, user := range append([]string{"$marker"}, regulars...) {
		r.Filters = append(r.Filters, allOf(s.in("User:"+user)))
	}
	s.ask(-1, r, 1)
}

// asSuperUser returns a script without its users, and whether it had any.
func asSuperUser(script []Step) (out []Step, changed bool) {
	for _, s := range script {
		changed, s.By = changed || s.By != "", ""
		out = append(out, s)
	}
	return out, changed
}
