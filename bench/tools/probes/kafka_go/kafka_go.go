// The probe for kafka-go; see bench/support/probe.ts. Its only setting is RequiredAcks=all.
package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
	"probe/report"
)

func main() {
	bootstrap, name := strings.Split(os.Args[1], ","), os.Args[2]
	go read(kafka.NewReader(kafka.ReaderConfig{Brokers: bootstrap, GroupID: name, Topic: report.Source(name), CommitInterval: time.Second}))
	writer := &kafka.Writer{
		Addr:       kafka.TCP(bootstrap...),
		Topic:      name,
		Balancer:   kafka.BalancerFunc(func(message kafka.Message, _ ...int) int { return int(message.Key[0]) }),
		Async:      true,
		Completion: reportWrites,
	}
	if slices.Contains(os.Args, "RequiredAcks=all") {
		writer.RequiredAcks = kafka.RequireAll
	}
	for now := range time.Tick(200 * time.Millisecond) {
		var messages []kafka.Message
		for partition := range byte(12) {
			messages = append(messages, kafka.Message{Key: []byte{partition}, Value: report.Value(now)})
		}
		if err := writer.WriteMessages(context.Background(), messages...); err != nil {
			reportWrites(messages, err)
		}
	}
}

func reportWrites(messages []kafka.Message, err error) {
	for _, message := range messages {
		report.Written(int32(message.Key[0]), message.Value, err)
	}
}

func read(reader *kafka.Reader) {
	for {
		if message, err := reader.ReadMessage(context.Background()); err != nil {
			report.Error(err)
		} else {
			report.Read(int32(message.Partition), message.Value)
		}
	}
}
