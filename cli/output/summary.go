package output

import (
	"fmt"
	"text/tabwriter"

	"google.golang.org/protobuf/proto"

	"skep/internal/service/describe"
	"skep/internal/sys/escape"
)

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
	s := &Summary{Writer: NewTabWriter(c.Out)}
	lines(s)
	return s.Writer.Flush()
}

// Summary writes "name: value" lines and skips empty values.
type Summary struct{ Writer *tabwriter.Writer }

// Line writes one line, unless value is empty.
func (s *Summary) Line(name, value string) {
	if value != "" {
		fmt.Fprintf(s.Writer, "%s:\t%s\n", escape.Line(name), escape.Line(value))
	}
}

// Linef writes one line with a formatted value.
func (s *Summary) Linef(name, format string, args ...any) {
	s.Line(name, fmt.Sprintf(format, args...))
}

// Lines writes a line for each value, and repeats the name.
func (s *Summary) Lines(name string, values []string) {
	for _, value := range values {
		s.Line(name, value)
	}
}

// Labels writes a KEY=VALUE line for each label, sorted by key.
func (s *Summary) Labels(name string, labels map[string]string) {
	for _, key := range SortedKeys(labels) {
		s.Line(name, key+"="+labels[key])
	}
}

// Fields writes a line for each field.
func (s *Summary) Fields(fields []describe.Field) {
	for _, f := range fields {
		s.Line(f.Name, f.Value)
	}
}
