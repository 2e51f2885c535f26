// Derives the cause of a finding: the request fields that trigger the difference. A headline shows it after the "|".

package main

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// cause lists each request of a shrunk script with its non-default fields.
func cause(script []Step) string {
	var out []string
	for _, s := range script {
		parts := map[string]bool{}
		causes(reflect.ValueOf(s.Req).Elem(), parts)
		if s.After != "" {
			out = append(out, s.After)
		}
		oddities(s.Req, parts)
		securityOddities(s.Req, parts)
		if s.By != "" {
			parts[map[byte]string{'$': "user", '@': "token"}[s.By[0]]] = true
		}
		if s.Astray > 0 {
			parts["astray"] = true
		}
		out = append(out, s.api()+"("+strings.Join(sorted(parts), " ")+")")
	}
	return strings.Join(out, " ")
}

// special returns the causes of a step, except those that most requests of its API have.
func special(s Step) []string {
	parts := map[string]bool{}
	causes(reflect.ValueOf(s.Req).Elem(), parts)
	for k := range parts {
		if !strings.ContainsAny(k, "=.") || common[k] {
			delete(parts, k)
		}
	}
	return sorted(parts)
}

var common = map[string]bool{"record.K": true, "record.V": true, "record.T": true, "record.H": true, "batch.Codec": true, "batch.Producer": true,
	"batch.Seq": true, "batch.Epoch": true, "batch.Attrs": true}

// telling lists the fields that appear in a cause with their value, not only by name.
var telling = map[string]bool{"Name": true, "ResourceType": true, "Type": true, "EntityType": true, "Key": true, "Op": true}

func causes(v reflect.Value, out map[string]bool) {
	usual := fresh(v.Type())
	for f := range v.NumField() {
		x, t := v.Field(f), v.Type().Field(f)
		if t.Type == tags || t.Name == "Version" || reflect.DeepEqual(x.Interface(), usual.Field(f).Interface()) {
			continue
		}
		switch {
		case t.Name == "Records" && x.Kind() == reflect.Slice:
			var all []map[string]any
			json.Unmarshal(x.Bytes(), &all)
			for _, b := range all {
				recs, _ := b["Recs"].([]any)
				if len(recs) == 0 {
					out["norecords"] = true
				}
				for _, r := range recs {
					for k := range r.(map[string]any) {
						out["record."+k] = true
					}
				}
				for k, v := range b {
					if n, ok := v.(float64); ok && k == "Codec" && n > 4 {
						k = "NoCodec"
					}
					if k != "Recs" {
						out["batch."+k] = true
					}
				}
			}
			if len(all) != 1 {
				out[fmt.Sprintf("batches=%d", len(all))] = true
			}
		case t.Name == "Topology":
			causes(x.Elem(), out)
		case x.Kind() == reflect.Slice && x.Type().Elem().Kind() == reflect.Struct:
			// Repartition topics have the same fields as changelogs, so only the name of their list tells them apart.
			if t.Name == "RepartitionSourceTopics" && x.Len() > 0 {
				out[t.Name] = true
			}
			for e := range x.Len() {
				causes(x.Index(e), out)
			}
		default:
			text := show(x)
			if name, ok := x.Interface().(fmt.Stringer); ok {
				text = name.String()
			}
			if strings.HasPrefix(text, "-") || telling[t.Name] && !strings.ContainsAny(text, "$@") {
				out[t.Name+"="+text] = true
			} else {
				out[t.Name] = true
			}
		}
	}
}
