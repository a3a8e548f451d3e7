package nodelinknode

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/api/skep"
)

const (
	// sampleInterval is the time over which processor usage is averaged.
	sampleInterval = time.Second
	// maxMeasuring is the number of tasks that one request measures at a time.
	maxMeasuring = 128
)

func (r *Responder) measure(ctx context.Context, request *skep.NodeMeasure) *skep.NodeMessage {
	reply := &skep.StatsResponse{}
	var group errgroup.Group
	group.SetLimit(maxMeasuring)
	for _, id := range request.GetTaskIds() {
		stats := &skep.TaskStats{TaskId: id}
		reply.Tasks = append(reply.Tasks, stats)
		group.Go(func() error {
			if err := r.measureTask(ctx, stats); err != nil {
				stats.Error = printable(err)
			}
			return nil
		})
	}
	_ = group.Wait()
	return &skep.NodeMessage{Message: &skep.NodeMessage_Measured{Measured: reply}}
}

func (r *Responder) measureTask(ctx context.Context, stats *skep.TaskStats) error {
	task, err := r.cfg.Find(ctx, stats.GetTaskId())
	if err != nil {
		return err
	}
	first, err := task.Usage(ctx)
	if err != nil {
		return err
	}
	select {
	case <-time.After(sampleInterval):
	case <-ctx.Done():
		return ctx.Err()
	}
	second, err := task.Usage(ctx)
	if err != nil {
		return err
	}
	if elapsed := second.At.Sub(first.At); elapsed > 0 {
		stats.CpuPercent = 100 * max(second.CPU-first.CPU, 0).Seconds() / elapsed.Seconds()
	}
	stats.MemoryBytes, stats.Pids = second.Memory, second.PIDs
	return nil
}
