// Drives franz-go's registry client and its wire format; see tests/clients/registry/serializers_test.ts.
package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"

	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type task struct {
	URL, Topic, Schema, Message, Mode string
	Type                              sr.SchemaType
	Imports                           []struct{ Name, Text string }
	Value                             map[string]any
	Descriptors, Data                 []byte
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

func avroSchema(client *sr.Client, id int) avro.Schema {
	schema := must(client.SchemaByID(ctx, id))
	cache := &avro.SchemaCache{}
	for _, one := range schema.References {
		must(avro.ParseWithCache(must(client.SchemaByVersion(ctx, one.Subject, one.Version)).Schema.Schema, "", cache))
	}
	return must(avro.ParseWithCache(schema.Schema, "", cache))
}

// protoFile returns the registry's descriptor for an ID. Its imports come from the task.
func protoFile(client *sr.Client, t task, id int) protoreflect.FileDescriptor {
	var imports descriptorpb.FileDescriptorSet
	check(proto.Unmarshal(t.Descriptors, &imports))
	imports.File = imports.File[:len(imports.File)-1]
	served := must(client.SchemaByID(sr.WithParams(ctx, sr.Format("serialized")), id))
	var file descriptorpb.FileDescriptorProto
	check(proto.Unmarshal(must(base64.StdEncoding.DecodeString(served.Schema)), &file))
	return must(protodesc.NewFile(&file, must(protodesc.NewFiles(&imports))))
}

// find returns a message, and its position.
func find(messages protoreflect.MessageDescriptors, name string) (protoreflect.MessageDescriptor, []int) {
	for at := range messages.Len() {
		if string(messages.Get(at).FullName()) == name {
			return messages.Get(at), []int{at}
		}
		if nested, position := find(messages.Get(at).Messages(), name); nested != nil {
			return nested, append([]int{at}, position...)
		}
	}
	return nil, nil
}

func write(client *sr.Client, t task) any {
	subject := t.Topic + "-value"
	schema := sr.Schema{Type: t.Type, Schema: t.Schema}
	for _, one := range t.Imports {
		schema.References = append(schema.References, sr.SchemaReference{Name: one.Name, Subject: one.Name, Version: 1})
	}
	if t.Mode == "register" {
		check(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatBackwardTransitive}, subject)[0].Err)
		verdict := must(client.CheckCompatibility(ctx, subject, -1, schema))
		_, err := client.CreateSchema(ctx, subject, schema)
		if refusal := (*sr.ResponseError)(nil); errors.As(err, &refusal) && !verdict.Is {
			return map[string]any{"error": refusal.ErrorCode}
		}
		check(err)
	}
	id := must(client.LookupSchema(ctx, subject, schema)).ID
	data := must(json.Marshal(t.Value))
	var position []int
	switch t.Type {
	case sr.TypeAvro:
		data = must(avro.Marshal(avroSchema(client, id), t.Value))
	case sr.TypeProtobuf:
		var kind protoreflect.MessageDescriptor
		kind, position = find(protoFile(client, t, id).Messages(), t.Message)
		message := dynamicpb.NewMessage(kind)
		check(protojson.Unmarshal(data, message))
		data = must(proto.Marshal(message))
	}
	return map[string]any{"data": append(must(new(sr.ConfluentHeader).AppendEncode(nil, id, position)), data...)}
}

func read(client *sr.Client, t task) any {
	var header sr.ConfluentHeader
	var value map[string]any
	id, data, err := header.DecodeID(t.Data)
	check(err)
	switch t.Type {
	case sr.TypeAvro:
		check(avro.Unmarshal(avroSchema(client, id), data, &value))
		return value
	case sr.TypeProtobuf:
		position, rest, err := header.DecodeIndex(data, 0)
		check(err)
		kind := protoFile(client, t, id).Messages().Get(position[0])
		for _, at := range position[1:] {
			kind = kind.Messages().Get(at)
		}
		message := dynamicpb.NewMessage(kind)
		check(proto.Unmarshal(rest, message))
		data = must(protojson.Marshal(message))
	}
	check(json.Unmarshal(data, &value))
	return value
}

func main() {
	command := map[string]func(*sr.Client, task) any{"write": write, "read": read}[os.Args[1]]
	var tasks []task
	var results []any
	check(json.NewDecoder(os.Stdin).Decode(&tasks))
	for _, t := range tasks {
		results = append(results, command(must(sr.NewClient(sr.URLs(t.URL))), t))
	}
	check(json.NewEncoder(os.Stdout).Encode(results))
}
