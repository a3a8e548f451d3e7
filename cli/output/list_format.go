package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/docker/cli/templates"

	"skep/internal/sys/escape"
)

// templateRow is the data of a --format template: escaped values, keyed by field name. Labels and
// the unescaped values are stored under prefixes that no field name can have.
type templateRow map[string]string

const labelPrefix, rawPrefix = "label:", "raw:"

func (r templateRow) set(field, value string) {
	r[field], r[rawPrefix+field] = escape.Line(value), value
}

// Label implements {{.Label "key"}}.
func (r templateRow) Label(key string) string { return r[labelPrefix+key] }

// MarshalJSON implements {{json .}}.
func (r templateRow) MarshalJSON() ([]byte, error) {
	fields := map[string]string{}
	for key, value := range r {
		if field, ok := strings.CutPrefix(key, rawPrefix); ok {
			fields[field] = value
		}
	}
	data, err := json.Marshal(fields)
	return escape.JSON(data), err
}

// templateHeader is the data for the header line of a table template.
type templateHeader map[string]string

// Label returns the title of a label's column.
func (templateHeader) Label(key string) string { return strings.ToUpper(key) }

// fieldName converts a column title to its template field: "MANAGER STATUS" is ManagerStatus.
func fieldName(title string) string {
	if title == "ID" {
		return title
	}
	var name strings.Builder
	for word := range strings.FieldsSeq(title) {
		name.WriteString(word[:1] + strings.ToLower(word[1:]))
	}
	return name.String()
}

// printTemplate prints one line per item, following the conventions of docker's --format.
func (l Listing[T]) printTemplate(w io.Writer, format string, items []T) error {
	if format == "json" {
		format = "{{json .}}"
	}
	format, isTable := strings.CutPrefix(format, "table")
	format = strings.NewReplacer(`\t`, "\t", `\n`, "\n").Replace(strings.Trim(format, " ")) + "\n"
	t, err := templates.New("format").Option("missingkey=error").Parse(format)
	if err != nil {
		return fmt.Errorf("--format: %w", err)
	}
	header := templateHeader{"Labels": "LABELS"}
	for _, c := range slices.Concat(l.Columns, l.Extra) {
		header[fieldName(c.Title)] = c.Title
	}
	invalid := func(err error) error {
		return fmt.Errorf("--format: %w\nThe fields are .%s", err, strings.Join(SortedKeys(header), ", ."))
	}
	var body bytes.Buffer
	for _, item := range items {
		if err := t.Execute(&body, l.row(item)); err != nil {
			return invalid(err)
		}
	}
	if !isTable {
		_, err := body.WriteTo(w)
		return err
	}
	aligned := NewTabWriter(&trimmer{w: w})
	if err := t.Funcs(templates.HeaderFunctions).Execute(aligned, header); err != nil {
		return invalid(err)
	}
	if _, err := body.WriteTo(aligned); err != nil {
		return err
	}
	return aligned.Flush()
}

func (l Listing[T]) row(item T) templateRow {
	row := templateRow{}
	for _, c := range slices.Concat(l.Columns, l.Extra) {
		row.set(fieldName(c.Title), c.Value(item))
	}
	labels := l.Labels(item)
	var all []string
	for _, key := range SortedKeys(labels) {
		row[labelPrefix+key] = escape.Line(labels[key])
		all = append(all, key+"="+labels[key])
	}
	row.set("Labels", strings.Join(all, ","))
	return row
}
