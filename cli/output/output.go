package output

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

	"skep/internal/service/describe"
	"skep/internal/sys/escape"
)

// Console is the user's side of a command: its streams and the flags that shape the output.
type Console struct {
	Streams
	Format    string // "table" or "json"
	NoResolve bool   // print IDs instead of names
}

// Object is a swarm object with an ID.
type Object interface {
	proto.Message
	GetId() string
}

// Column is one column of a table.
type Column[T any] struct {
	Title string
	Value func(T) string
}

// Rows prints items as a table, which on a terminal fits its width.
func Rows[T any](c *Console, items []T, columns []Column[T]) error {
	cells := tableCells(items, columns)
	if !IsTerminal(c.Out) || len(items) == 0 {
		return writeTable(c.Out, cells)
	}
	width, _ := terminalSize(c.Out)
	_, err := fmt.Fprintln(c.Out, strings.Join(fitTable(cells, width), "\n"))
	return err
}

// tableCells returns a row of titles, and a row for each item.
func tableCells[T any](items []T, columns []Column[T]) [][]string {
	cells := make([][]string, len(items)+1)
	for _, column := range columns {
		cells[0] = append(cells[0], column.Title)
		for i, item := range items {
			cells[i+1] = append(cells[i+1], escape.Line(column.Value(item)))
		}
	}
	return cells
}

func writeTable(out io.Writer, cells [][]string) error {
	w := Table(&trimmer{w: out})
	for _, row := range cells {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	return w.Flush()
}

// Inspect prints one object as JSON, or as lines of "name: value".
func Inspect(c *Console, m proto.Message, lines func(*Summary)) error {
	if c.Format == "json" {
		data, err := MarshalJSON(m)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.Out, "%s\n", data)
		return err
	}
	s := &Summary{W: Table(c.Out)}
	lines(s)
	return s.W.Flush()
}

// Summary writes "name: value" lines and skips empty values.
type Summary struct{ W *tabwriter.Writer }

func (s *Summary) Line(name, value string) {
	if value != "" {
		fmt.Fprintf(s.W, "%s:\t%s\n", escape.Line(name), escape.Line(value))
	}
}

func (s *Summary) Linef(name, format string, args ...any) {
	s.Line(name, fmt.Sprintf(format, args...))
}

func (s *Summary) Lines(name string, values []string) {
	for _, value := range values {
		s.Line(name, value)
	}
}

func (s *Summary) Labels(name string, labels map[string]string) {
	for _, key := range SortedKeys(labels) {
		s.Line(name, key+"="+labels[key])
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

func Table(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 4, 2, ' ', 0) }

// MarshalJSON encodes m with proto field names. It reindents the result because protojson
// randomizes its white space.
func MarshalJSON(m proto.Message) ([]byte, error) {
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

func WriteJSONArray[T proto.Message](w io.Writer, items []T) error {
	all := make([]json.RawMessage, len(items))
	for i, item := range items {
		data, err := MarshalJSON(item)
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

// Age formats the time since t in its largest unit: "12 seconds ago".
func Age(now time.Time, t *timestamppb.Timestamp) string {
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

// BytesText formats a size in binary units: "512MiB".
func BytesText(n int64) string { return units.BytesSize(float64(n)) }

// Title turns an enum's name into a word: "RUNNING" into "Running".
func Title(enum fmt.Stringer) string {
	s := strings.ReplaceAll(enum.String(), "_", " ")
	if s == "" {
		return ""
	}
	return s[:1] + strings.ToLower(s[1:])
}

func (c *Console) Warn(warnings ...string) {
	for _, w := range warnings {
		fmt.Fprintln(c.Err, "Warning:", escape.Line(w))
	}
}

// WarnExcept prints the warnings that are not among those already shown.
func (c *Console) WarnExcept(shown, warnings []string) {
	for _, w := range warnings {
		if !slices.Contains(shown, w) {
			c.Warn(w)
		}
	}
}

// Note prints remarks that need no action.
func (c *Console) Note(notes ...string) {
	for _, text := range notes {
		fmt.Fprintln(c.Err, "Note:", escape.Line(text))
	}
}

func (s *Summary) Fields(fields []describe.Field) {
	for _, f := range fields {
		s.Line(f.Name, f.Value)
	}
}
