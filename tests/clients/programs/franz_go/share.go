package main

import (
	"context"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"kaas.tests/driver"
)

var verdicts = map[string]kgo.AckStatus{"ACCEPT": kgo.AckAccept, "RELEASE": kgo.AckRelease, "REJECT": kgo.AckReject}

func share(request *driver.Request, events driver.Events) (any, error) {
	var failed atomic.Bool
	client, err := newClient(kgo.ShareGroup(request.GroupID), kgo.ConsumeTopics(request.Topic), kgo.FetchMaxWait(100e6),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { failed.CompareAndSwap(false, !results.Ok()) }))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithCancel(context.Background())
	members.Add(request.ID, cancel)
	for ctx.Err() == nil {
		seen := [][]any{}
		client.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			record.Ack(verdicts[strings.Split(string(record.Key), "-")[0]])
			seen = append(seen, []any{string(record.Key), record.DeliveryCount()})
		})
		flushed := client.FlushAcks(context.Background()) == nil
		events("shared", driver.Fields{"records": seen, "isConfirmed": !failed.Swap(false) && flushed})
	}
	return driver.Fields{}, nil
}
