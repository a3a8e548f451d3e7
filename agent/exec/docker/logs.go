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

// logs reads what the engine has of the container's output. It yields no error, but returns it.
func (c *controller) logs(ctx context.Context, options exec.LogOptions, yield func(exec.LogMessage, error) bool) error {
	var found *container.InspectResponse
	err := c.follow(ctx, func(now *container.InspectResponse) (bool, error) {
		found = now
		// An engine ends the stream of a container that was not started yet.
		return now == nil || !options.Follow || now.State.Status != container.StateCreated, nil
	})
	if err != nil || found == nil {
		return err
	}
	stream, err := c.executor.engine.ContainerLogs(ctx, found.ID, logOptions(options))
	if err != nil {
		return explain(ctx, "read the logs", err)
	}
	defer func() { _ = stream.Close() }() // it was only read
	next := framed
	if found.Config.Tty {
		next = raw
	}
	for in := bufio.NewReaderSize(stream, longestPart); ; {
		message, err := next(in)
		if errors.Is(err, io.EOF) {
			return context.Cause(ctx)
		}
		if err != nil {
			return explain(ctx, "read the logs", err)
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
	// longestPart is what an engine gives of a line at once: its time, and 16 KiB.
	longestPart = len("2006-01-02T15:04:05.000000000Z ") + 16<<10
	// largestFrame is far beyond that.
	largestFrame = 1 << 20
)

// framed reads a message of a container without a terminal: one byte for the stream, three of nothing, the
// length, then time and text.
func framed(in *bufio.Reader) (exec.LogMessage, error) {
	var head [8]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return exec.LogMessage{}, err
	}
	size := binary.BigEndian.Uint32(head[4:])
	if size > largestFrame {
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
	return timed(stream, text), nil
}

// raw reads a line of a container with a terminal, which has one stream. Of a long one it reads a part, as the buffer
// is as large as that: nothing but the length tells where the next one begins, with a time of its own.
func raw(in *bufio.Reader) (exec.LogMessage, error) {
	line, err := in.ReadSlice('\n')
	if len(line) == 0 || err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
		return exec.LogMessage{}, err
	}
	return timed(api.LogStream_LOG_STREAM_STDOUT, bytes.Clone(line)), nil
}

// timed takes the time from the beginning of a message.
func timed(stream api.LogStream, text []byte) exec.LogMessage {
	stamp, rest, _ := bytes.Cut(text, []byte(" "))
	at, err := time.Parse(time.RFC3339Nano, string(stamp))
	if err != nil {
		return exec.LogMessage{Stream: stream, Data: text}
	}
	return exec.LogMessage{Time: at, Stream: stream, Data: rest}
}
