// Scripts with Kafka's answers, as text. A recording holds the requests themselves, so it outlives its generator.
//
// 	# title
// 	> step
// 	< answer                 without the fields that have their default
// 	<2 answer                one that came two steps later

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
)

type recording struct {
	title   string
	script  []Step
	answers map[int]recordedAnswer // by step; absent if the request was still waiting at the end
}

type recordedAnswer struct {
	plain any
	after int // the last step that was sent before the answer arrived
}

// record replays a script, and returns the prefix in which both servers repeat Kafka's first answers. The prefix ends
// before any finding, because a replay cannot shrink a script to see whether the cause is known.
func record(servers [2]*server, title string, played *pair) recording {
	r := recording{title, played.script[:played.current+1], played.answers}
	r.endBefore(played.found)
	for _, s := range servers {
		r.endBefore(parseRecording(r.String()).replay(s, replayed))
	}
	return r
}

func (r *recording) endBefore(found []finding) {
	if len(found) > 0 {
		r.script = r.script[:len(found[0].script)-1]
	}
}

// replay compares a server with the recording.
func (r recording) replay(s *server, pace pace) []finding {
	p := &pair{script: r.script, pace: pace, tape: &tape{r.answers, map[int]chan answer{}}}
	return p.run([2]*server{{}, s}).found
}

// A tape gives the recorded answers, each after the same step as Kafka did.
type tape struct {
	answers map[int]recordedAnswer
	open    map[int]chan answer
}

func (t *tape) send(step, current int) chan answer {
	c := make(chan answer, 1)
	t.open[step] = c
	for i, waiting := range t.open {
		if a, ok := t.answers[i]; ok && a.after <= current {
			waiting <- answer{recorded: a.plain}
			delete(t.open, i)
		}
	}
	return c
}

func (r recording) String() string {
	out := "# " + r.title + "\n"
	for i, s := range r.script {
		out += fmt.Sprintf("> %s\n", s)
		if a, ok := r.answers[i]; ok && a.after < len(r.script) {
			delay := strings.TrimPrefix(strconv.Itoa(a.after-i), "0")
			short := withDefaults(a.plain, reflect.TypeOf(s.Req.ResponseKind()), false)
			out += fmt.Sprintf("<%s %s\n", delay, showTimes(string(must(json.Marshal(short)))))
		}
	}
	return out
}

func parseRecording(text string) recording {
	r := recording{answers: map[int]recordedAnswer{}}
	for line := range strings.Lines(text) {
		switch mark, rest, _ := strings.Cut(strings.TrimSpace(line), " "); mark {
		case "#":
			r.title = rest
		case ">":
			r.script = append(r.script, parseStep(rest))
		default:
			at, delay := len(r.script)-1, must(strconv.Atoi("0"+strings.TrimPrefix(mark, "<")))
			var short any
			in := json.NewDecoder(strings.NewReader(parseTimes(rest)))
			in.UseNumber()
			check(in.Decode(&short))
			r.answers[at] = recordedAnswer{withDefaults(short, reflect.TypeOf(r.script[at].Req.ResponseKind()), true), at + delay}
		}
	}
	return r
}

// withDefaults copies a normalized answer of type t. It adds the fields with default values if `wanted`, and otherwise
// removes them.
func withDefaults(v any, t reflect.Type, wanted bool) any {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	switch v := v.(type) {
	case json.Number:
		if t.Kind() == reflect.Float64 {
			return must(v.Float64())
		}
		return must(v.Int64())
	case []any:
		list := []any{}
		for _, x := range v {
			list = append(list, withDefaults(x, t, wanted))
		}
		return list
	case obj:
		out, defaults, types := obj{}, obj{}, map[string]reflect.Type{}
		if t.Kind() == reflect.Struct {
			defaults, _ = newSession(&server{}, "$", 0).plain(fresh(t), "").(obj)
			for field := range t.Fields() {
				types[field.Name] = field.Type
			}
		} else if _, isBatch := v["Count"]; isBatch {
			defaults = usualBatch
		}
		if wanted {
			maps.Copy(out, defaults)
		}
		for name, x := range v {
			if usual, ok := defaults[name]; wanted || !ok || !reflect.DeepEqual(x, usual) {
				out[name] = withDefaults(x, cmp.Or(types[name], reflect.TypeFor[byte]()), wanted)
			}
		}
		return out
	}
	return v
}

var usualBatch = obj{"CRCRight": true, "Codec": int64(0), "Flags": int64(0), "LeaderEpoch": int64(0),
	"ProducerID": int64(-1), "ProducerEpoch": int64(-1), "FirstSequence": int64(-1)}

// writeRecordings replaces the recordings in a folder, with one file for each area. A title begins with the area.
func writeRecordings(folder string, all []recording) {
	files := map[string][]string{}
	for _, r := range all {
		area, _, _ := strings.Cut(r.title, " ")
		files[area] = append(files[area], r.String())
	}
	check(os.MkdirAll(folder, 0o777))
	for area, texts := range files {
		check(os.WriteFile(filepath.Join(folder, area+".txt"), []byte(strings.Join(texts, "\n")), 0o666))
	}
}

func readRecordings(folder string) (all []recording) {
	for _, file := range must(filepath.Glob(filepath.Join(folder, "*.txt"))) {
		for text := range strings.SplitSeq(string(must(os.ReadFile(file))), "\n\n") {
			all = append(all, parseRecording(text))
		}
	}
	if len(all) == 0 {
		fail("no recordings in %s", folder)
	}
	return all
}
