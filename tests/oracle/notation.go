// Prints and parses steps, in the notation of findings and recordings.

package main

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// show prints a request or an answer without the fields that have their default.
func show(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return "null"
		}
		return show(v.Elem())
	case reflect.Struct:
		usual := fresh(v.Type())
		var parts []string
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Type != tags && f.Name != "Version" && !reflect.DeepEqual(v.Field(i).Interface(), usual.Field(i).Interface()) {
				parts = append(parts, f.Name+": "+show(v.Field(i)))
			}
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			if v.IsNil() {
				return "null"
			}
			if json.Valid(v.Bytes()) && v.Bytes()[0] == '[' {
				return showTimes(string(v.Bytes()))
			}
			return fmt.Sprintf("%q", v.Bytes())
		}
		if v.IsNil() {
			return "null"
		}
		var parts []string
		for i := range v.Len() {
			parts = append(parts, show(v.Index(i)))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case reflect.Array:
		id := v.Interface().([16]byte)
		if id[0] == '$' {
			return "id of " + strconv.Quote(strings.TrimRight(string(id[:]), "\x00"))
		}
		return fmt.Sprintf("%x", id)
	case reflect.String:
		return fmt.Sprintf("%q", v.String())
	case reflect.Int64:
		if isNow(v.Int()) {
			return fmt.Sprintf("now%+d", v.Int()-now)
		}
		if v.Int() >= pid && v.Int() < now/2 {
			return fmt.Sprintf("that of producer %d", v.Int()-pid)
		}
	}
	if name, ok := v.Interface().(fmt.Stringer); ok && v.CanInt() {
		return fmt.Sprintf("%d (%s)", v.Int(), name)
	}
	return fmt.Sprint(v.Interface())
}

// usual overrides the protocol's defaults where those (mostly 0) would make a request unusual.
var usual = map[string]int64{"Acks": -1, "MaxBytes": 50 << 20, "PartitionMaxBytes": 50 << 20, "TimeoutMillis": 5000, "SessionEpoch": -1,
	"TransactionTimeoutMillis": 60000, "SessionTimeoutMillis": 10000, "RebalanceTimeoutMillis": 10000, "ReplicationFactor": 1, "NumPartitions": 1}

// fresh returns a request struct of type t with default values, including those of `usual`.
func fresh(t reflect.Type) reflect.Value {
	p := reflect.New(t)
	if d, ok := p.Interface().(interface{ Default() }); ok {
		d.Default()
	}
	for name, v := range usual {
		if f := p.Elem().FieldByName(name); f.IsValid() && f.CanInt() {
			f.SetInt(v)
		}
	}
	return p.Elem()
}

var farTime = regexp.MustCompile(`\b\d{19}\b`)

var nowText = regexp.MustCompile(`\bnow[+-]\d+`)

// showTimes writes the relative times in JSON as "now+5". parseTimes reverses that.
func showTimes(text string) string {
	return farTime.ReplaceAllStringFunc(text, func(t string) string {
		if n, _ := strconv.ParseInt(t, 10, 64); isNow(n) {
			return fmt.Sprintf("now%+d", n-now)
		}
		return t
	})
}

func parseTimes(text string) string {
	return nowText.ReplaceAllStringFunc(text, func(t string) string {
		return fmt.Sprint(now + must(strconv.ParseInt(t[len("now"):], 10, 64)))
	})
}

func (s Step) String() string {
	out := fmt.Sprintf("%s v%d %s", s.api(), s.Version, show(reflect.ValueOf(s.Req)))
	s.Req = nil
	if options := show(reflect.ValueOf(s)); options != "{}" {
		out += " with " + options
	}
	return out
}

// parseStep reverses Step.String.
func parseStep(line string) Step {
	parts := strings.SplitN(parseTimes(line), " ", 3)
	var s Step
	for key := int16(0); s.Req == nil || s.api() != parts[0]; key++ {
		if key > kmsg.MaxKey {
			fail("no API is named %q", parts[0])
		}
		s.Req = kmsg.RequestForKey(key)
	}
	req, p := s.Req, parser{parts[2]}
	p.value(reflect.ValueOf(req).Elem())
	if p.skip(" with ") {
		p.value(reflect.ValueOf(&s).Elem())
	}
	s.Req, s.Version = req, int16(must(strconv.Atoi(parts[1][1:])))
	return s
}

type parser struct{ rest string }

func (p *parser) skip(prefix string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, prefix)
	return found
}

func (p *parser) take(n int) (text string) {
	text, p.rest = p.rest[:n], p.rest[n:]
	return text
}

func (p *parser) word() string { return p.take(strings.IndexAny(p.rest, ":,]}")) }

func (p *parser) quoted() string {
	return must(strconv.Unquote(p.take(len(must(strconv.QuotedPrefix(p.rest))))))
}

// value reads what show printed into v.
func (p *parser) value(v reflect.Value) {
	switch {
	case p.skip("null"):
		v.SetZero()
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		p.value(v.Elem())
	case p.skip("{"):
		for v.Set(fresh(v.Type())); !p.skip("}"); p.skip(", ") {
			field := v.FieldByName(p.word())
			p.skip(": ")
			p.value(field)
		}
	case v.Type() == reflect.TypeFor[[]byte]() && p.rest[0] == '"':
		v.SetBytes([]byte(p.quoted()))
	case v.Type() == reflect.TypeFor[[]byte]():
		var batches json.RawMessage
		check(json.NewDecoder(strings.NewReader(p.rest)).Decode(&batches))
		v.SetBytes([]byte(p.take(len(batches))))
	case p.skip("["):
		for v.Set(reflect.MakeSlice(v.Type(), 0, 0)); !p.skip("]"); p.skip(", ") {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
			p.value(v.Index(v.Len() - 1))
		}
	case p.skip("id of "):
		v.Set(reflect.ValueOf(named(p.quoted())))
	case v.Kind() == reflect.Array:
		v.Set(reflect.ValueOf([16]byte(must(hex.DecodeString(p.word())))))
	case v.Kind() == reflect.String:
		v.SetString(p.quoted())
	case p.skip("that of producer "):
		v.SetInt(pid + must(strconv.ParseInt(p.word(), 10, 64)))
	default:
		number, _, _ := strings.Cut(p.word(), " ")
		must(fmt.Sscan(number, v.Addr().Interface()))
	}
}
