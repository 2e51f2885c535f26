// Reduces a script to the steps and fields that a difference needs.

package main

import (
	"encoding/json"
	"reflect"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A player plays a script and returns its findings.
type player func(script []Step, pace pace) []finding

// shrink reduces a script while it shows the same difference, and reports whether the difference can be reproduced.
// A cause may be recognized only in the smallest script, so `limit` is ten times as long while the finding is unknown.
func shrink(play player, f finding, limit time.Duration, inCluster bool) (finding, bool) {
	shows := func(script []Step, pace pace) bool {
		for _, g := range play(script, pace) {
			if g.key() == f.key() {
				f = g
				return true
			}
		}
		return false
	}
	confirmed := func() bool { return accepted(f.headline()) || shows(f.script, patient) && shows(f.script, patient) }
	if uninterrupted, changed := withoutRestart(f.script); !shows(f.firstAndLast(), normal) && !shows(uninterrupted, normal) {
		steady := changed && confirmed() // a restart takes too long to try smaller scripts
		return f, steady
	}
	start := time.Now()
	for _, pace := range []pace{quick, normal} { // the quick pace may fail to remove an unnecessary step
		reduce(&f, inCluster, func(script []Step) bool {
			spent := time.Since(start)
			return (spent < limit || spent < 10*limit && !accepted(f.headline())) && shows(script, pace)
		})
		if accepted(f.headline()) {
			break
		}
	}
	steady := confirmed()
	return f, steady
}

// reduce passes smaller scripts to `holds`, which updates the finding if the script still shows the difference.
func reduce(f *finding, inCluster bool, holds func([]Step) bool) {
	if script, changed := asSuperUser(f.script); changed {
		holds(script)
	}
	drop := func(size int) {
		for i := len(f.script) - 1 - size; i >= 0; i -= size {
			holds(append(append([]Step{}, f.script[:i]...), f.script[i+size:]...))
			i = min(i, len(f.script)-1)
		}
	}
	for size := max(1, len(f.script)/2); size > 0; size /= 2 {
		drop(size)
	}
	for i := len(f.script) - 1; i >= 0 && i < len(f.script); i-- {
		for n := 0; ; n++ {
			step := f.script[i]
			req, more := simpler(step.Req, n)
			if !more || inCluster && step.placesPartitions() {
				break
			}
			if req == nil {
				continue
			}
			script := append([]Step{}, f.script...)
			step.Req = req
			script[i] = step
			if before := len(f.script); holds(script) {
				n--
				if len(f.script) != before {
					break
				}
			}
		}
	}
	drop(1)
}

// simpler applies the n-th possible simplification to a request: it resets a field to its default, removes a list
// element, or simplifies a batch. It returns nil if that simplification changes nothing.
func simpler(r kmsg.Request, n int) (kmsg.Request, bool) {
	out := copyOf(r)
	before, i := show(reflect.ValueOf(r)), 0
	done := simplify(reflect.ValueOf(out).Elem(), n, &i)
	if !done {
		return nil, false
	}
	if show(reflect.ValueOf(out)) == before {
		return nil, true
	}
	return out, true
}

func simplify(v reflect.Value, n int, i *int) bool {
	hit := func() bool { *i++; return *i-1 == n }
	usual := fresh(v.Type())
	for f := range v.NumField() {
		x, t := v.Field(f), v.Type().Field(f)
		switch {
		// Clearing ValidateOnly would apply the change.
		case t.Type == tags || t.Name == "Version" || t.Name == "ValidateOnly":
		case t.Name == "Records" && x.Kind() == reflect.Slice:
			var all []Batch
			if json.Unmarshal(x.Bytes(), &all) == nil && len(all) > 0 {
				if done, changed := simplifyBatches(&all, n, i); done {
					if changed {
						raw, _ := json.Marshal(all)
						x.SetBytes(raw)
					}
					return true
				}
			}
		case x.Kind() == reflect.Slice && x.Type().Elem().Kind() != reflect.Uint8:
			for e := range x.Len() {
				if hit() {
					x.Set(reflect.AppendSlice(x.Slice3(0, e, e), x.Slice(e+1, x.Len())))
					return true
				}
				if x.Index(e).Kind() == reflect.Struct && simplify(x.Index(e), n, i) {
					return true
				}
			}
		// An empty name may match all resources.
		case x.Kind() == reflect.String || t.Name == "TopicID" || t.Name == "Name" || t.Name == "Principal":
		case strings.HasPrefix(t.Type.Name(), "ACL") || t.Name == "SaltedPassword": // the default value is invalid
		default:
			if hit() {
				x.Set(usual.Field(f))
				return true
			}
		}
	}
	return false
}

func simplifyBatches(all *[]Batch, n int, i *int) (done, changed bool) {
	hit := func() bool { *i++; return *i-1 == n }
	for b := range *all {
		if hit() {
			if len(*all) == 1 {
				return true, false
			}
			*all = append((*all)[:b:b], (*all)[b+1:]...)
			return true, true
		}
		recs := &(*all)[b].Recs
		for r := range *recs {
			if hit() {
				if len(*recs) == 1 {
					return true, false
				}
				*recs = append((*recs)[:r:r], (*recs)[r+1:]...)
				return true, true
			}
			if done, changed := zeroFields(reflect.ValueOf(&(*recs)[r]).Elem(), hit); done {
				return true, changed
			}
		}
		if done, changed := zeroFields(reflect.ValueOf(&(*all)[b]).Elem(), hit); done {
			return true, changed
		}
	}
	return false, false
}

func zeroFields(v reflect.Value, hit func() bool) (done, changed bool) {
	for f := range v.NumField() {
		if v.Type().Field(f).Name != "Recs" && hit() {
			changed = !v.Field(f).IsZero()
			v.Field(f).SetZero()
			return true, changed
		}
	}
	return false, false
}
