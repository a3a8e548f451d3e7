package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/internal/sys/escape"
)

// console is the user's side of a command: its streams and the flags that shape the output.
type console struct {
	Streams
	format    string // "table" or "json"
	noResolve bool   // print IDs instead of names
}

// object is a swarm object with an ID.
type object interface {
	proto.Message
	GetId() string
}

// column is one column of a table.
type column[T any] struct {
	title string
	value func(T) string
}

// rows prints items as a table, which on a terminal fits its width.
func rows[T any](c *console, items []T, columns []column[T]) error {
	cells := tableCells(items, columns)
	if !isTerminal(c.Out) || len(items) == 0 {
		return writeTable(c.Out, cells)
	}
	width, _ := terminalSize(c.Out)
	_, err := fmt.Fprintln(c.Out, strings.Join(fitTable(cells, width), "\n"))
	return err
}

// tableCells returns a row of titles, and a row for each item.
func tableCells[T any](items []T, columns []column[T]) [][]string {
	cells := make([][]string, len(items)+1)
	for _, column := range columns {
		cells[0] = append(cells[0], column.title)
		for i, item := range items {
			cells[i+1] = append(cells[i+1], escape.Line(column.value(item)))
		}
	}
	return cells
}

func writeTable(out io.Writer, cells [][]string) error {
	w := table(&trimmer{w: out})
	for _, row := range cells {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	return w.Flush()
}

// inspect prints one object as JSON, or as lines of "name: value".
func inspect(c *console, m proto.Message, lines func(*summary)) error {
	if c.format == "json" {
		data, err := marshalJSON(m)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.Out, "%s\n", data)
		return err
	}
	s := &summary{w: table(c.Out)}
	lines(s)
	return s.w.Flush()
}

// summary writes "name: value" lines and skips empty values.
type summary struct{ w *tabwriter.Writer }

func (s *summary) line(name, value string) {
	if value != "" {
		fmt.Fprintf(s.w, "%s:\t%s\n", escape.Line(name), escape.Line(value))
	}
}

func (s *summary) linef(name, format string, args ...any) {
	s.line(name, fmt.Sprintf(format, args...))
}

func (s *summary) lines(name string, values []string) {
	for _, value := range values {
		s.line(name, value)
	}
}

func (s *summary) labels(name string, labels map[string]string) {
	for _, key := range sortedKeys(labels) {
		s.line(name, key+"="+labels[key])
	}
}

// trimmer is a writer that strips the trailing spaces with which tabwriter pads lines.
type trimmer struct {
	w      io.Writer
	spaces int
}

func (t *trimmer) Write(p []byte) (int, error) {
	var out []byte
	for _, c := range p {
		switch c {
		case ' ':
			t.spaces++
			continue
		case '\n':
		default:
			out = append(out, strings.Repeat(" ", t.spaces)...)
		}
		t.spaces = 0
		out = append(out, c)
	}
	if _, err := t.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

func table(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 4, 2, ' ', 0) }

// marshalJSON encodes m with proto field names. It reindents the result because protojson
// randomizes its white space.
func marshalJSON(m proto.Message) ([]byte, error) {
	raw, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("write %s as JSON: %w", m.ProtoReflect().Descriptor().Name(), err)
	}
	var out bytes.Buffer
	if err := json.Indent(&out, raw, "", "  "); err != nil {
		return nil, err
	}
	return escape.JSON(out.Bytes()), nil
}

func writeJSONArray[T proto.Message](w io.Writer, items []T) error {
	all := make([]json.RawMessage, len(items))
	for i, item := range items {
		data, err := marshalJSON(item)
		if err != nil {
			return err
		}
		all[i] = data
	}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(all)
}

// age formats the time since t in its largest unit: "12 seconds ago".
func age(now time.Time, t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	d := max(now.Sub(t.AsTime()), 0)
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		if n := int(d / unit.size); n == 1 {
			return "1 " + unit.name + " ago"
		} else if n > 1 {
			return fmt.Sprintf("%d %ss ago", n, unit.name)
		}
	}
	return "just now"
}

// bytesText formats a size in binary units: "512MiB".
func bytesText(n int64) string { return units.BytesSize(float64(n)) }

// title turns an enum's name into a word: "RUNNING" into "Running".
func title(enum fmt.Stringer) string {
	s := strings.ReplaceAll(enum.String(), "_", " ")
	if s == "" {
		return ""
	}
	return s[:1] + strings.ToLower(s[1:])
}

func (c *console) warn(warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintln(c.Err, "Warning:", escape.Line(w))
	}
}

// warnExcept prints the warnings that are not among those already shown.
func (c *console) warnExcept(shown, warnings []string) {
	for _, w := range warnings {
		if !slices.Contains(shown, w) {
			c.warn(w)
		}
	}
}

// note prints remarks that need no action.
func (c *console) note(notes ...string) {
	for _, text := range notes {
		fmt.Fprintln(c.Err, "Note:", escape.Line(text))
	}
}
