package process

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"time"

	"skep/agent/exec"
)

// maxLine is the length after which a line is split into several messages.
const maxLine = 64 << 10

// readLogs yields a task's lines. done reports whether the logs are complete. Removing the
// task does not interrupt a reader, which finishes the files that it has open.
func readLogs(ctx context.Context, dir directory, options exec.LogOptions, done func() (bool, error)) iter.Seq2[exec.LogMessage, error] {
	return func(yield func(exec.LogMessage, error) bool) {
		if err := followLogs(ctx, dir, options, done, yield); err != nil && !errors.Is(err, errStopped) {
			yield(exec.LogMessage{}, err)
		}
	}
}

// errStopped means that the consumer stopped iterating.
var errStopped = errors.New("the reader stopped")

func followLogs(ctx context.Context, dir directory, options exec.LogOptions, done func() (bool, error), yield func(exec.LogMessage, error) bool) error {
	var changes *watcher
	if options.Follow {
		changes = watch(ctx, string(dir))
		defer changes.close()
	}
	reader := &logReader{dir: dir}
	defer reader.close()

	tail := &tail{limit: options.Tail}
	var lines lineJoiner
	emit := func(messages ...exec.LogMessage) bool {
		for _, message := range messages {
			if wanted(message, options) && !tail.keep(message) && !yield(message, nil) {
				return false
			}
		}
		return true
	}
	for {
		closed := context.Cause(ctx)
		// Check before reading, so that output written just before the exit is not missed.
		finished, err := done()
		if err != nil {
			return err
		}
		if err := reader.refresh(); err != nil {
			return err
		}
		if err := emitAvailable(ctx, reader, &lines, emit); err != nil {
			return err
		}
		last := finished || !options.Follow
		if last && !emit(lines.flush(reader.last)...) || !emit(tail.drain()...) {
			return errStopped
		}
		if finished && reader.truncated() {
			yield(exec.LogMessage{Time: reader.last, Notice: true, Data: []byte("lines are missing here: the rest of the log is no longer available")}, nil)
		}
		if last {
			return nil
		}
		if closed != nil {
			return closed
		}
		if err := changes.wait(ctx); aborts(err) {
			return err
		}
	}
}

// emitAvailable emits the complete lines that existed at the reader's last refresh.
func emitAvailable(ctx context.Context, reader *logReader, lines *lineJoiner, emit func(...exec.LogMessage) bool) error {
	for {
		message, err := reader.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := context.Cause(ctx); aborts(err) {
			return err
		}
		if message.Notice && !emit(lines.flush(reader.last)...) {
			return errStopped
		}
		if line, complete := lines.add(message); complete && !emit(line) {
			return errStopped
		}
	}
}

// aborts reports whether err stops a reader at once. A closed controller allows one last pass.
func aborts(err error) bool { return err != nil && !errors.Is(err, exec.ErrControllerClosed) }

func wanted(message exec.LogMessage, options exec.LogOptions) bool {
	if message.Time.Before(options.Since) {
		return false
	}
	return message.Notice || len(options.Streams) == 0 || slices.Contains(options.Streams, message.Stream)
}

// lineJoiner reassembles lines from partial records. A line gets the time of its last record,
// which keeps timestamps in order.
type lineJoiner struct {
	partial []exec.LogMessage // at most one per stream
}

// add returns the line that record completes, if any.
func (j *lineJoiner) add(record exec.LogMessage) (line exec.LogMessage, complete bool) {
	if i := slices.IndexFunc(j.partial, func(m exec.LogMessage) bool { return m.Stream == record.Stream }); i >= 0 {
		record.Data = append(j.partial[i].Data, record.Data...)
		j.partial = slices.Delete(j.partial, i, i+1)
	}
	if record.Notice || bytes.HasSuffix(record.Data, []byte{'\n'}) || len(record.Data) >= maxLine {
		return record, true
	}
	j.partial = append(j.partial, record)
	return exec.LogMessage{}, false
}

// flush returns the unterminated lines, with the given time.
func (j *lineJoiner) flush(at time.Time) []exec.LogMessage {
	lines := j.partial
	j.partial = nil
	for i := range lines {
		lines[i].Time = at
	}
	return lines
}

// tail buffers the last messages of the existing output.
type tail struct {
	limit    int
	messages []exec.LogMessage
	drained  bool
}

// keep reports whether the tail consumed message, by buffering or dropping it.
func (t *tail) keep(message exec.LogMessage) bool {
	if t.limit == 0 || t.drained {
		return false
	}
	if t.limit > 0 {
		t.messages = append(t.messages, message)
		if len(t.messages) >= 2*t.limit {
			t.messages = append(t.messages[:0], t.messages[len(t.messages)-t.limit:]...)
		}
	}
	return true
}

// drain returns the buffered messages and disables further buffering.
func (t *tail) drain() []exec.LogMessage {
	messages := t.messages
	t.drained, t.messages = true, nil
	return messages[max(len(messages)-max(t.limit, 0), 0):]
}
