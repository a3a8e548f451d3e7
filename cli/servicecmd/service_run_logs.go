package servicecmd

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/docker/go-units"

	"skep/api"
	"skep/internal/service/logstream"
)

// recordOverhead is the most that the local log driver adds to a line.
const recordOverhead = 40

var errLogChanged = errors.New("its log was rotated, or lines were lost on the way")

// followLog prints a task's output from its log, and returns its exit status.
func (o *oneOff) followLog(ctx context.Context) (int, error) {
	log := &taskLog{client: o.logs, stdout: printed{to: o.Out}, stderr: printed{to: o.Err}}
	var reader sync.WaitGroup
	following, stop := context.WithCancel(ctx)
	reading := false
	task, err := o.await(ctx, func(task *api.Task) bool {
		if task.GetStatus().GetState() == api.TaskState_RUNNING && !reading {
			reading = true
			reader.Go(func() { _ = log.follow(following, task) }) // finish prints whatever this misses
		}
		return false
	})
	stop()
	reader.Wait()
	if err != nil {
		return 0, err
	}
	code, err := taskExitStatus(task)
	if err != nil {
		return 0, err
	}
	if err := log.finish(ctx, task); err != nil {
		return 0, fmt.Errorf("the task exited with status %d, but its output may be incomplete: %w", code, err)
	}
	return code, nil
}

// taskLog prints the log of a task, and checks that nothing is missing.
type taskLog struct {
	client         api.LogsClient
	stdout, stderr printed
}

// checksum identifies the beginning of a stream.
type checksum struct {
	size int
	sum  uint32
}

func (d *checksum) add(data []byte) {
	d.size, d.sum = d.size+len(data), crc32.Update(d.sum, crc32.IEEETable, data)
}

// printed is one stream of a log.
type printed struct {
	to io.Writer
	// written is what was printed. replayed is how much of it the second reading has repeated.
	written, replayed checksum
}

func (p *printed) show(data []byte) error {
	n, err := p.to.Write(data)
	p.written.add(data[:n])
	return err
}

// replay takes the stream again from its beginning, and prints what is new.
func (p *printed) replay(data []byte) error {
	known := min(len(data), p.written.size-p.replayed.size)
	if p.replayed.add(data[:known]); known == len(data) {
		return nil
	}
	if p.replayed != p.written {
		return errLogChanged
	}
	p.replayed.add(data[known:])
	return p.show(data[known:])
}

// read passes each message of the log to use. A notice of missing lines is an error.
func (l *taskLog) read(ctx context.Context, task *api.Task, follow bool, use func(*printed, []byte) error) error {
	request := &api.SubscribeLogsRequest{
		Selector: &api.LogSelector{TaskIds: []string{task.GetId()}}, Options: &api.LogSubscriptionOptions{Follow: follow},
	}
	return logstream.Read(ctx, l.client, request, func(batch []*api.LogMessage) error {
		for _, m := range batch {
			stream := &l.stdout
			if logstream.IsNotice(m) {
				return errors.New(strings.TrimSpace(strings.TrimPrefix(string(m.GetData()), "skep:")))
			} else if m.GetStream() == api.LogStream_LOG_STREAM_STDERR {
				stream = &l.stderr
			}
			if err := use(stream, m.GetData()); err != nil {
				return err
			}
		}
		return nil
	})
}

// follow prints output as it comes.
func (l *taskLog) follow(ctx context.Context, task *api.Task) error {
	return l.read(ctx, task, true, (*printed).show)
}

// finish prints the rest of the output of a task that has ended. Engines neither end a followed log nor
// report its gaps, so the whole log is read again and compared.
func (l *taskLog) finish(ctx context.Context, task *api.Task) error {
	var stored int64
	err := l.read(ctx, task, false, func(p *printed, data []byte) error {
		stored += int64(len(data)) + recordOverhead
		return p.replay(data)
	})
	switch kept := keptByRotation(task.GetLogDriver()); {
	case err != nil:
		return err
	case l.stdout.replayed != l.stdout.written || l.stderr.replayed != l.stderr.written:
		return errLogChanged
	case kept > 0 && stored >= kept: // the beginning may have been gone before either reading
		return fmt.Errorf("its log reached the limit of %s", units.HumanSize(float64(kept)))
	}
	return nil
}

// keptByRotation returns the least size of a log that has lost its beginning, or 0 if that is unknown.
func keptByRotation(driver *api.Driver) int64 {
	size, _ := units.FromHumanSize(driver.GetOptions()["max-size"])
	files, _ := strconv.ParseInt(driver.GetOptions()["max-file"], 10, 32)
	return max(size, 0) * max(files-1, 0)
}
