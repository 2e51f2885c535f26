// The probe for franz-go; see bench/support/probe.ts.
package main

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"probe/report"
)

func main() {
	bootstrap, name := os.Args[1], os.Args[2]
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(bootstrap, ",")...)}
	for _, setting := range os.Args[3:] {
		options = append(options, option(setting))
	}
	go read(report.Must(kgo.NewClient(append(options, kgo.ConsumerGroup(name), kgo.ConsumeTopics(report.Source(name)))...)))
	producer := report.Must(kgo.NewClient(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))...))
	for now := range time.Tick(200 * time.Millisecond) {
		for partition := range int32(12) {
			record := &kgo.Record{Topic: name, Partition: partition, Value: report.Value(now)}
			producer.Produce(context.Background(), record, func(_ *kgo.Record, err error) { report.Written(partition, record.Value, err) })
		}
	}
}

func read(consumer *kgo.Client) {
	for {
		fetches := consumer.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { report.Error(err) })
		fetches.EachRecord(func(record *kgo.Record) { report.Read(record.Partition, record.Value) })
	}
}

func option(setting string) kgo.Opt {
	name, value, _ := strings.Cut(setting, "=")
	duration := report.Must(time.ParseDuration(value))
	return map[string]kgo.Opt{
		"DialTimeout":            kgo.DialTimeout(duration),
		"MetadataMaxAge":         kgo.MetadataMaxAge(duration),
		"MetadataMinAge":         kgo.MetadataMinAge(duration),
		"RequestTimeoutOverhead": kgo.RequestTimeoutOverhead(duration),
	}[name]
}
