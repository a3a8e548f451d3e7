package logstream

import (
	"context"
	"errors"
	"io"
	"time"

	"skep/api"
	"skep/model"
)

const (
	// retryBudget is how long Read keeps trying to reach a leader.
	retryBudget = 30 * time.Second
	// stableAfter is how long a silent stream must last to count as a successful attempt.
	stableAfter = 10 * time.Second
	minDelay    = 250 * time.Millisecond
)

// Read subscribes to logs and calls deliver with each batch. With Follow, it resumes after a
// leader change. It returns nil at the end of the logs, and otherwise the stream's or deliver's
// error.
func Read(ctx context.Context, client api.LogsClient, request *api.SubscribeLogsRequest, deliver func([]*api.LogMessage) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	options, lastSuccess := request.GetOptions(), time.Now()
	cursor := NewCursor(options, time.Now())
	for {
		started := time.Now()
		stream, err := client.SubscribeLogs(ctx, &api.SubscribeLogsRequest{Selector: request.GetSelector(), Options: options})
		accepted := false
		if err == nil {
			header, _ := stream.Header() // Recv reports the error
			accepted = len(header) > 0
		}
		for err == nil {
			var batch *api.SubscribeLogsMessage
			batch, err = stream.Recv()
			if fresh := cursor.Filter(batch.GetMessages()); len(fresh) > 0 {
				if err := deliver(fresh); err != nil {
					return err
				}
				lastSuccess = time.Now()
			}
			accepted = accepted || err == nil
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if time.Since(started) > stableAfter {
			lastSuccess = time.Now()
		}
		delay, retryable := model.RetryAfter(err)
		if !options.GetFollow() || !retryable || time.Since(lastSuccess) > retryBudget {
			return err
		}
		if accepted { // otherwise the tail has not been applied yet
			options = cursor.Resume()
		}
		select {
		case <-time.After(max(delay, minDelay)):
		case <-ctx.Done():
			return err
		}
	}
}
