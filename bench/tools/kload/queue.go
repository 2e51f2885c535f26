package main

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// queueScenario: the members of a share group empty a backlog in one partition, and then follow a producer.
// The backlog gives acknowledged records per second, the producer the time until a record is delivered.
func queueScenario(b *bench, fs *flag.FlagSet) func(context.Context) error {
	members := fs.Int("members", 10, "members of the group")
	backlog := fs.Int("records", 500_000, "records of the backlog")
	size := fs.Int("size", 100, "bytes of a record")
	rate := fs.Int("rate", 500, "records/s after the backlog")
	duration := fs.Duration("duration", 4*time.Second, "how long after the backlog")
	return func(ctx context.Context) error {
		partitions := 1
		if _, err := b.ensureTopic(ctx, &partitions); err != nil {
			return err
		}
		q := &queue{bench: b, epoch: time.Now(), backlog: int64(*backlog)}
		producer, err := b.client(kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err != nil {
			return err
		}
		defer producer.Close()
		send := func() {
			value := make([]byte, max(*size, 8))
			binary.BigEndian.PutUint64(value, uint64(time.Since(q.epoch)))
			producer.Produce(ctx, &kgo.Record{Topic: b.topic, Value: value}, q.produced)
		}
		for range *backlog {
			send()
		}
		producer.Flush(ctx)
		clients, err := q.join(ctx, *members)
		if err != nil {
			return err
		}
		var working sync.WaitGroup
		work, stop := context.WithCancel(ctx)
		defer working.Wait()
		defer stop()
		start := time.Now()
		for _, client := range clients {
			working.Go(func() { q.work(work, client) })
		}
		q.await(ctx, q.backlog)
		for _, client := range clients {
			client.FlushAcks(ctx)
		}
		b.window(start, time.Since(start), q.backlog, q.backlog*int64(*size))
		count := int64(float64(*rate) * duration.Seconds())
		for tick, sent := time.Tick(time.Second/time.Duration(*rate)), int64(0); sent < count; sent++ {
			<-tick
			send()
		}
		q.await(ctx, q.backlog+count)
		b.out["delivery_ms"] = q.delays.ms()
		return ctx.Err()
	}
}

type queue struct {
	*bench
	epoch     time.Time
	backlog   int64
	delivered atomic.Int64
	timing    sync.Mutex
	delays    hist
}

func (q *queue) produced(_ *kgo.Record, err error) {
	if err != nil {
		q.fail(err)
	}
}

// join starts a group at the first record, and returns its members once all have the partition.
func (q *queue) join(ctx context.Context, members int) (clients []*kgo.Client, _ error) {
	group := q.group(0)
	reset := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: q.topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}}
	for isSet := false; !isSet; time.Sleep(50 * time.Millisecond) { // a new Kafka first makes the topic for this state
		answer, err := reset.RequestWith(ctx, q.cl)
		if err != nil {
			return nil, err
		}
		described, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}).RequestWith(ctx, q.cl)
		isSet = answer.ErrorCode == 0 && err == nil && len(described.Groups[0].Topics) == 1 && described.Groups[0].Topics[0].Partitions[0].StartOffset == 0
	}
	for range members {
		client, err := q.client(kgo.ShareGroup(group), kgo.ConsumeTopics(q.topic), kgo.ShareMaxRecords(500),
			kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { q.produced(nil, results.Error()) }))
		if err != nil {
			return nil, err
		}
		clients = append(clients, client)
	}
	for assigned := 0; assigned < members; time.Sleep(200 * time.Millisecond) {
		described, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{group}}).RequestWith(ctx, q.cl)
		if err != nil {
			return nil, err
		}
		assigned = 0
		for _, member := range described.Groups[0].Members {
			assigned += len(member.Assignment.TopicPartitions)
		}
	}
	return clients, nil
}

func (q *queue) work(ctx context.Context, client *kgo.Client) {
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) {
			r.Ack(kgo.AckAccept)
			if r.DeliveryCount() != 1 {
				q.fail(fmt.Errorf("a record was delivered %d times", r.DeliveryCount()))
			}
			if r.Offset >= q.backlog {
				q.timing.Lock()
				q.delays.add(time.Since(q.epoch) - time.Duration(binary.BigEndian.Uint64(r.Value)))
				q.timing.Unlock()
			}
		})
		q.delivered.Add(int64(fetches.NumRecords()))
	}
}

func (q *queue) await(ctx context.Context, count int64) {
	for q.delivered.Load() < count && ctx.Err() == nil {
		time.Sleep(2 * time.Millisecond)
	}
}
