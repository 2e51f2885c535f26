// The probe for Sarama; see bench/support/probe.ts.
package main

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"probe/report"
)

func main() {
	bootstrap, name := strings.Split(os.Args[1], ","), os.Args[2]
	config := sarama.NewConfig()
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	go read(report.Must(sarama.NewConsumerGroup(bootstrap, name, config)), report.Source(name))
	producer := report.Must(sarama.NewAsyncProducer(bootstrap, config))
	go reportWrites(producer)
	for now := range time.Tick(200 * time.Millisecond) {
		for partition := range int32(12) {
			producer.Input() <- &sarama.ProducerMessage{Topic: name, Partition: partition, Value: sarama.ByteEncoder(report.Value(now))}
		}
	}
}

func reportWrites(producer sarama.AsyncProducer) {
	for {
		select {
		case message := <-producer.Successes():
			report.Written(message.Partition, message.Value.(sarama.ByteEncoder), nil)
		case failure := <-producer.Errors():
			report.Written(failure.Msg.Partition, failure.Msg.Value.(sarama.ByteEncoder), failure.Err)
		}
	}
}

func read(group sarama.ConsumerGroup, topic string) {
	for {
		if err := group.Consume(context.Background(), []string{topic}, reader{}); err != nil {
			report.Error(err)
			time.Sleep(time.Second)
		}
	}
}

type reader struct{}

func (reader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (reader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		report.Read(message.Partition, message.Value)
		session.MarkMessage(message, "")
	}
	return nil
}
