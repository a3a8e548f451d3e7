package process

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"skep/agent/exec"
	"skep/api"
)

func streamOf(name []byte) api.LogStream {
	switch string(name) {
	case stdout:
		return api.LogStream_LOG_STREAM_STDOUT
	case stderr:
		return api.LogStream_LOG_STREAM_STDERR
	}
	return api.LogStream_LOG_STREAM_UNKNOWN
}

func cutLine(data []byte) (line, rest []byte, ends bool) { return bytes.Cut(data, []byte{'\n'}) }

// parseRecord reads one line of a log, without its newline. A request for the tail parses every
// record before it sends anything, so this allocates only the data.
func parseRecord(line []byte) (exec.LogMessage, error) {
	timestamp, rest, _ := bytes.Cut(line, []byte{' '})
	name, rest, _ := bytes.Cut(rest, []byte{' '})
	tag, data, ok := bytes.Cut(rest, []byte{' '})
	if !ok {
		return exec.LogMessage{}, fmt.Errorf("read a log record: %q", line)
	}
	message := exec.LogMessage{Stream: streamOf(name), Notice: string(tag) == noticeTag}
	if err := message.Time.UnmarshalText(timestamp); err != nil {
		return exec.LogMessage{}, fmt.Errorf("read a log record: %w", err)
	}
	if message.Stream == api.LogStream_LOG_STREAM_UNKNOWN {
		return exec.LogMessage{}, fmt.Errorf("read a log record: stream %q", name)
	}
	message.Data = append(make([]byte, 0, len(data)+1), data...)
	if string(tag) == "F" {
		message.Data = append(message.Data, '\n')
	}
	return message, nil
}

// logReader reads a task's records in order, across rotated files. It is safe to use while the
// shim is writing. It reads only what existed at the last refresh, so that a fast writer can
// neither keep it from reaching the end nor rotate that output away.
type logReader struct {
	dir   directory
	files []*logFile // oldest first; the newest stays open at its end
	lines *bufio.Reader
	part  []byte    // incomplete record
	last  time.Time // of the last record
}

// logFile reads an open log file up to size.
type logFile struct {
	file         *os.File
	number       int
	offset, size int64
	rotated      bool
}

func (f *logFile) Read(p []byte) (int, error) {
	if f.offset >= f.size {
		return 0, io.EOF
	}
	n, err := f.file.Read(p[:min(int64(len(p)), f.size-f.offset)])
	f.offset += int64(n)
	return n, err
}

// refresh makes everything written so far available to next.
func (r *logReader) refresh() error {
	if err := r.openNewFiles(); err != nil {
		return err
	}
	// Sizes are taken last, so that they are final for all but the newest file.
	for _, f := range r.files {
		info, err := f.file.Stat()
		if err != nil {
			return err
		}
		f.size, f.rotated = info.Size(), info.Mode().Perm() == rotatedMode
	}
	return nil
}

func (r *logReader) openNewFiles() error {
	numbers, err := logNumbers(r.dir)
	if err != nil {
		return err
	}
	for i, number := range numbers {
		if n := len(r.files); n > 0 && number <= r.files[n-1].number {
			continue
		}
		file, err := os.Open(r.dir.path(logName(number)))
		switch {
		case err == nil:
			r.files = append(r.files, &logFile{file: file, number: number})
		case !errors.Is(err, fs.ErrNotExist):
			return err
		case i == len(numbers)-1:
			return r.openNewFiles() // even the newest was rotated away since the listing
		}
	}
	return nil
}

// next returns the next record, a notice for skipped files, or io.EOF.
func (r *logReader) next() (exec.LogMessage, error) {
	if len(r.files) == 0 {
		return exec.LogMessage{}, io.EOF
	}
	if r.lines == nil {
		r.lines = bufio.NewReaderSize(r.files[0], 2*chunk)
	}
	for {
		line, err := r.lines.ReadSlice('\n')
		r.part = append(r.part, line...)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
		case err == nil:
			message, err := parseRecord(bytes.TrimSuffix(r.part, []byte{'\n'}))
			r.part = r.part[:0]
			if err != nil {
				continue // skip a record truncated by a full disk
			}
			r.last = message.Time
			return message, nil
		case !errors.Is(err, io.EOF) || len(r.files) == 1:
			return exec.LogMessage{}, err
		default:
			done := r.files[0]
			_ = done.file.Close()
			r.files, r.part = r.files[1:], r.part[:0]
			r.lines.Reset(r.files[0])
			if r.files[0].number != done.number+1 {
				return exec.LogMessage{Time: r.last, Notice: true, Data: []byte("lines are missing here: the log was rotated faster than it was read")}, nil
			}
		}
	}
}

// truncated reports whether the last files of a finished log were deleted before they were opened.
func (r *logReader) truncated() bool { return len(r.files) > 0 && r.files[len(r.files)-1].rotated }

func (r *logReader) close() {
	for _, f := range r.files {
		_ = f.file.Close()
	}
}

// logNumbers returns the numbers of a task's log files in ascending order.
func logNumbers(dir directory) ([]int, error) {
	entries, err := os.ReadDir(string(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var numbers []int
	for _, entry := range entries {
		text, ok := strings.CutPrefix(entry.Name(), logPrefix)
		if number, err := strconv.Atoi(text); ok && err == nil && entry.Type().IsRegular() {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}
