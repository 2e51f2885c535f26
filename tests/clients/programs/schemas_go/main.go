// Drives franz-go's registry client and its wire format; see tests/clients/registry/serializers_test.ts.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type task struct {
	URL, Topic, Schema   string
	Type                 sr.SchemaType
	Imports              []struct{ Name, Text string }
	Value                map[string]any
	Descriptors, Foreign []byte
}

var ctx = context.Background()

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// codec returns how to encode and decode with the schema of an ID.
func codec(client *sr.Client, t task, id int) []sr.EncodingOpt {
	schema := must(client.SchemaByID(ctx, id))
	switch schema.Type {
	case sr.TypeAvro:
		cache := &avro.SchemaCache{}
		for _, one := range schema.References {
			must(avro.ParseWithCache(must(client.SchemaByVersion(ctx, one.Subject, one.Version)).Schema.Schema, "", cache))
		}
		parsed := must(avro.ParseWithCache(schema.Schema, "", cache))
		return []sr.EncodingOpt{
			sr.EncodeFn(func(value any) ([]byte, error) { return avro.Marshal(parsed, value) }),
			sr.DecodeFn(func(data []byte, value any) error { return avro.Unmarshal(parsed, data, value) }),
		}
	case sr.TypeProtobuf:
		var files descriptorpb.FileDescriptorSet
		check(proto.Unmarshal(t.Descriptors, &files))
		messages := must(must(protodesc.NewFiles(&files)).FindFileByPath("default")).Messages()
		message := dynamicpb.NewMessage(messages.Get(messages.Len() - 1))
		return []sr.EncodingOpt{
			sr.Index(messages.Len() - 1),
			sr.EncodeFn(func(value any) ([]byte, error) {
				check(protojson.Unmarshal(must(json.Marshal(value)), message))
				return proto.Marshal(message)
			}),
			sr.DecodeFn(func(data []byte, value any) error {
				check(proto.Unmarshal(data, message))
				return json.Unmarshal(must(protojson.Marshal(message)), value)
			}),
		}
	}
	return []sr.EncodingOpt{sr.EncodeFn(json.Marshal), sr.DecodeFn(json.Unmarshal)}
}

func serialize(t task) map[string]any {
	client := must(sr.NewClient(sr.URLs(t.URL)))
	subject := t.Topic + "-value"
	schema := sr.Schema{Type: t.Type, Schema: t.Schema}
	for _, one := range t.Imports {
		created := must(client.CreateSchema(ctx, one.Name, sr.Schema{Type: t.Type, Schema: one.Text}))
		schema.References = append(schema.References, sr.SchemaReference{Name: one.Name, Subject: one.Name, Version: created.Version})
	}
	check(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatBackwardTransitive}, subject)[0].Err)
	verdict := must(client.CheckCompatibility(ctx, subject, -1, schema))
	_, err := client.CreateSchema(ctx, subject, schema)
	if refusal := (*sr.ResponseError)(nil); errors.As(err, &refusal) && !verdict.Is {
		return map[string]any{"error": refusal.ErrorCode}
	}
	check(err)
	serdeOf := func(id int) *sr.Serde {
		serde := sr.NewSerde()
		serde.Register(id, t.Value, codec(client, t, id)...)
		return serde
	}
	read := func(data []byte) (value map[string]any) {
		id, _, err := sr.NewSerde().DecodeID(data)
		check(err)
		check(serdeOf(id).Decode(data, &value))
		return value
	}
	data := serdeOf(must(client.LookupSchema(ctx, subject, schema)).ID).MustEncode(t.Value)
	return map[string]any{"data": data, "read": []any{read(data), read(t.Foreign)}}
}

func main() {
	var tasks []task
	var results []any
	check(json.NewDecoder(os.Stdin).Decode(&tasks))
	for _, t := range tasks {
		results = append(results, serialize(t))
	}
	check(json.NewEncoder(os.Stdout).Encode(results))
}
