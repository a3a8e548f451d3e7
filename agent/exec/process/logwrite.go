package process

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"time"
)

// Log files use the Kubernetes CRI text format, so that existing tools can read them:
//
//	2026-01-02T15:04:05.000000000Z stdout F what the process wrote
//
// F marks the end of a line. P marks a partial line that continues in the stream's next record.
const recordTime = "2006-01-02T15:04:05.000000000Z"

// noticeTag replaces F in a record that reports dropped output.
const noticeTag = "F:notice"

// stdout and stderr are the names of the streams in a record.
const stdout, stderr = "stdout", "stderr"

// chunk is the maximum payload of a record.
const chunk = 16 << 10

// rotatedMode marks a log file that has a successor. A reader that holds the file open can check
// this even after the task's directory is deleted.
const rotatedMode = 0o400

// logWriter writes both streams to log.1, log.2 and so on, and keeps only the newest files. It
// drops output on write errors rather than blocking the process, and then writes a notice.
type logWriter struct {
	dir    directory
	limits logLimits

	mu     sync.Mutex
	file   *os.File
	number int
	size   int64
	buffer []byte
	// unused is the first timestamp after those of the last write.
	unused  time.Time
	dropped bool // the last write failed
}

func (w *logWriter) write(stream string, now time.Time, data []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Keep timestamps increasing across both streams, unless the clock was really set back.
	now = now.Round(0)
	if behind := w.unused.Sub(now); behind > 0 && behind < time.Second {
		now = w.unused
	}
	w.unused = now.Add(time.Duration(bytes.Count(data, []byte{'\n'}) + 1))
	w.buffer = w.buffer[:0]
	if w.dropped { // the leading newline terminates a truncated record
		w.buffer = fmt.Appendf(w.buffer, "\n%s %s %s lines are missing here: the log file could not be written\n", now.UTC().Format(recordTime), stderr, noticeTag)
	}
	w.buffer = appendRecords(w.buffer, stream, now, data)
	if w.file != nil && w.size+int64(len(w.buffer)) > w.limits.Size {
		_ = w.file.Chmod(rotatedMode)
		_ = w.file.Close() // writes are unbuffered
		w.file = nil
	}
	if w.file == nil && w.next() != nil {
		w.dropped = true
		return
	}
	n, err := w.file.Write(w.buffer)
	w.dropped = err != nil
	w.size += int64(n)
}

// next opens the next file and removes the oldest.
func (w *logWriter) next() error {
	file, err := os.OpenFile(w.dir.path(logName(w.number+1)), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	w.file, w.size = file, 0
	w.number++
	if err := os.Remove(w.dir.path(logName(w.number - w.limits.Files))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(os.Stderr, "remove the oldest log file:", err)
	}
	return nil
}

func (w *logWriter) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.file != nil {
		_ = w.file.Close()
		w.file = nil
	}
}

// copy logs a stream until it is closed.
func (w *logWriter) copy(stream string, from io.Reader) {
	buffer := make([]byte, chunk)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			w.write(stream, time.Now(), buffer[:n])
		}
		if err != nil {
			return
		}
	}
}

func logName(number int) string { return logPrefix + strconv.Itoa(number) }

// appendRecords appends data, at most chunk bytes, as records. They are timestamped one
// nanosecond apart, so that a reader can resume between any two.
func appendRecords(to []byte, stream string, now time.Time, data []byte) []byte {
	for len(data) > 0 {
		to = now.UTC().AppendFormat(to, recordTime)
		to = append(to, ' ')
		to = append(to, stream...)
		line, rest, ends := cutLine(data)
		if ends {
			to = append(to, " F "...)
		} else {
			to = append(to, " P "...)
		}
		to = append(to, line...)
		to = append(to, '\n')
		data, now = rest, now.Add(time.Nanosecond)
	}
	return to
}
