package docker

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/agent/exec"
	"skep/api"
)

func (c *controller) Logs(ctx context.Context, options exec.LogOptions) iter.Seq2[exec.LogMessage, error] {
	return func(yield func(exec.LogMessage, error) bool) {
		ctx, leave, err := c.life.Enter(ctx)
		if err != nil {
			yield(exec.LogMessage{}, err)
			return
		}
		defer leave()
		if err := c.logs(ctx, options, yield); err != nil {
			yield(exec.LogMessage{}, err)
		}
	}
}

// logs yields the container's output. Errors are returned, not yielded.
func (c *controller) logs(ctx context.Context, options exec.LogOptions, yield func(exec.LogMessage, error) bool) error {
	var found *container.InspectResponse
	err := c.waitFor(ctx, func(now *container.InspectResponse) (bool, error) {
		found = now
		// Wait for the start: the engine closes the log stream of a container that is only
		// created.
		return now == nil || !options.Follow || now.State.Status != container.StateCreated, nil
	})
	if err != nil || found == nil {
		return err
	}
	stream, err := c.executor.engine.Current(ctx).ContainerLogs(ctx, found.ID, logOptions(options))
	if err != nil {
		return engineError(ctx, "read the logs", err)
	}
	defer func() { _ = stream.Close() }()
	next := readFrame
	if found.Config.Tty {
		next = readTTYLine
	}
	for in := bufio.NewReaderSize(stream, maxLogChunk); ; {
		message, err := next(in)
		if errors.Is(err, io.EOF) {
			return context.Cause(ctx)
		}
		if err != nil {
			return engineError(ctx, "read the logs", err)
		}
		if !yield(message, nil) {
			return nil
		}
	}
}

func logOptions(o exec.LogOptions) client.ContainerLogsOptions {
	wants := func(s api.LogStream) bool { return len(o.Streams) == 0 || slices.Contains(o.Streams, s) }
	out := client.ContainerLogsOptions{
		ShowStdout: wants(api.LogStream_LOG_STREAM_STDOUT),
		ShowStderr: wants(api.LogStream_LOG_STREAM_STDERR),
		Timestamps: true,
		Follow:     o.Follow,
	}
	if o.Tail != 0 {
		out.Tail = strconv.Itoa(max(o.Tail, 0))
	}
	if !o.Since.IsZero() {
		out.Since = fmt.Sprintf("%d.%09d", o.Since.Unix(), o.Since.Nanosecond())
	}
	return out
}

const (
	// maxLogChunk is the size at which the engine splits a line: a timestamp plus 16 KiB.
	maxLogChunk = len("2006-01-02T15:04:05.000000000Z ") + 16<<10
	// maxFrame guards against a corrupt length.
	maxFrame = 1 << 20
)

// readFrame reads one message of the multiplexed stream that containers without a TTY use: a
// stream byte, three padding bytes, a 32-bit length, then the timestamp and text.
func readFrame(in *bufio.Reader) (exec.LogMessage, error) {
	var head [8]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return exec.LogMessage{}, err
	}
	size := binary.BigEndian.Uint32(head[4:])
	if size > maxFrame {
		return exec.LogMessage{}, fmt.Errorf("log frame of %d bytes exceeds the limit of 1 MiB", size)
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(in, text); err != nil {
		return exec.LogMessage{}, err
	}
	stream := api.LogStream_LOG_STREAM_STDOUT
	if head[0] == 2 {
		stream = api.LogStream_LOG_STREAM_STDERR
	}
	return parseTimestamped(stream, text), nil
}

// readTTYLine reads one line of a container with a TTY. The chunks of a long line each have a
// timestamp but no delimiter, so the buffer of in must be exactly maxLogChunk bytes.
func readTTYLine(in *bufio.Reader) (exec.LogMessage, error) {
	line, err := in.ReadSlice('\n')
	if len(line) == 0 || err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
		return exec.LogMessage{}, err
	}
	return parseTimestamped(api.LogStream_LOG_STREAM_STDOUT, bytes.Clone(line)), nil
}

// parseTimestamped splits the leading timestamp from text.
func parseTimestamped(stream api.LogStream, text []byte) exec.LogMessage {
	stamp, rest, _ := bytes.Cut(text, []byte(" "))
	at, err := time.Parse(time.RFC3339Nano, string(stamp))
	if err != nil {
		return exec.LogMessage{Stream: stream, Data: text}
	}
	return exec.LogMessage{Time: at, Stream: stream, Data: rest}
}
