// What people write first with kafka-go and Sarama: the clients' defaults, and no retries.
// See tests/clients/libraries/first_programs_test.ts and tests/clients/storage/erase_test.ts.
// Arguments: the program, the broker, and the topic.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
)

var brokers, topic = []string{os.Args[2]}, os.Args[3]

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func received(value []byte) {
	fmt.Println(string(value))
	os.Exit(0)
}

func saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	return config
}

type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { fmt.Println("ready"); return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (handler) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	received((<-claim.Messages()).Value)
	return nil
}

// joinLogger says "ready" when kafka-go has joined its group, which the reader tells in no other way.
func joinLogger(format string, _ ...any) {
	if format == "subscribed to topics and partitions: %+v" {
		fmt.Println("ready")
	}
}

// failIfCutOff ends the program if kafka-go has taken a response for a broken connection, which it would only log.
func failIfCutOff(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); strings.Contains(text, "unexpected EOF") {
		log.Fatal(text)
	}
}

func main() {
	ctx := context.Background()
	switch os.Args[1] {
	case "kafka-go-writer":
		writer := kafka.Writer{Addr: kafka.TCP(brokers...), Topic: topic, AllowAutoTopicCreation: true}
		check(writer.WriteMessages(ctx, kafka.Message{Value: []byte("hello")}))
		check(writer.Close())
	case "kafka-go-reader":
		config := kafka.ReaderConfig{Brokers: brokers, GroupID: topic, Topic: topic, Logger: kafka.LoggerFunc(joinLogger)}
		received(must(kafka.NewReader(config).ReadMessage(ctx)).Value)
	case "sarama-producer":
		producer := must(sarama.NewSyncProducer(brokers, saramaConfig()))
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("hello")})
		check(err)
	case "sarama-group":
		check(must(sarama.NewConsumerGroup(brokers, topic, saramaConfig())).Consume(ctx, []string{topic}, handler{}))
	case "sarama-consumer":
		consumer := must(sarama.NewConsumer(brokers, saramaConfig()))
		messages := must(consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)).Messages()
		fmt.Println("ready")
		received((<-messages).Value)
	case "kafka-go-printer":
		for _, partition := range must(kafka.LookupPartitions(ctx, "tcp", brokers[0], topic)) {
			config := kafka.ReaderConfig{Brokers: brokers, Topic: topic, Partition: partition.ID, MaxWait: time.Second}
			config.ErrorLogger = kafka.LoggerFunc(failIfCutOff)
			go func() {
				for reader := kafka.NewReader(config); ; {
					message := must(reader.ReadMessage(ctx))
					fmt.Println(message.Partition, message.Offset)
				}
			}()
		}
		select {}
	case "sarama-printer":
		// With this version, Sarama fetches like kafka-go.
		config := saramaConfig()
		config.Version = sarama.V2_1_0_0
		consumer := must(sarama.NewConsumer(brokers, config))
		for _, partition := range must(consumer.Partitions(topic)) {
			go func() {
				for message := range must(consumer.ConsumePartition(topic, partition, sarama.OffsetOldest)).Messages() {
					fmt.Println(message.Partition, message.Offset)
				}
			}()
		}
		select {}
	}
}
