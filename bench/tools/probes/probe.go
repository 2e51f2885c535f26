// The probe for franz-go; see bench/support/probe.ts.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	bootstrap, name := os.Args[1], os.Args[2]
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(bootstrap, ",")...)}
	for _, setting := range os.Args[3:] {
		options = append(options, option(setting))
	}
	go read(must(kgo.NewClient(append(options, kgo.ConsumerGroup(name), kgo.ConsumeTopics(name))...)))
	producer := must(kgo.NewClient(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	for now := range time.Tick(200 * time.Millisecond) {
		for partition := range int32(12) {
			record := &kgo.Record{Topic: name, Partition: partition, Timestamp: now}
			producer.Produce(context.Background(), record, func(_ *kgo.Record, err error) { report("write", must(record, err)) })
		}
	}
}

func read(consumer *kgo.Client) {
	for {
		consumer.PollFetches(context.Background()).EachRecord(func(record *kgo.Record) { report("read", record) })
	}
}

func report(operation string, record *kgo.Record) {
	fmt.Println(operation, record.Partition, record.Timestamp.UnixMilli())
}

func option(setting string) kgo.Opt {
	name, value, _ := strings.Cut(setting, "=")
	duration := must(time.ParseDuration(value))
	return map[string]kgo.Opt{
		"DialTimeout":            kgo.DialTimeout(duration),
		"MetadataMaxAge":         kgo.MetadataMaxAge(duration),
		"MetadataMinAge":         kgo.MetadataMinAge(duration),
		"RequestTimeoutOverhead": kgo.RequestTimeoutOverhead(duration),
	}[name]
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
