package template

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"text/template"
)

// MaxOutput is the maximum size of an expanded template in bytes. Without a limit, a few nested
// templates could produce gigabytes.
const MaxOutput = 2 << 20

// Expand returns text with its templates replaced.
func (d Data) Expand(text string) (string, error) { return d.expansion().expand(text) }

// expansion expands the templates of one spec or payload under a shared budget.
type expansion struct {
	data   Data
	budget int // remaining; see maxWork
}

func (d Data) expansion() *expansion { return &expansion{data: d, budget: maxWork} }

func (x *expansion) expand(text string) (string, error) {
	if !strings.Contains(text, "{{") {
		return text, nil
	}
	t, err := x.parse(text, nil)
	if err != nil {
		return "", fmt.Errorf("expand %q: %w", excerpt(text), err)
	}
	out, err := x.run(t)
	if err != nil {
		return "", fmt.Errorf("expand %q: %w", excerpt(text), err)
	}
	return string(out), nil
}

func (x *expansion) parse(text string, functions template.FuncMap) (*template.Template, error) {
	t, err := template.New("").Option("missingkey=error").Funcs(x.functions()).Funcs(functions).Parse(text)
	if err != nil {
		return nil, err
	}
	return t, x.meter(t)
}

func (x *expansion) run(t *template.Template) ([]byte, error) {
	var out limitedBuffer
	if err := t.Execute(&out, x.data); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// excerpt keeps an error readable when the template is a whole file.
func excerpt(text string) string {
	const longest = 80
	if len(text) <= longest {
		return text
	}
	return text[:longest] + "…"
}

// limitedBuffer rejects writes beyond MaxOutput.
type limitedBuffer struct{ bytes.Buffer }

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if l.Len()+len(p) > MaxOutput {
		return 0, errTooLarge
	}
	return l.Buffer.Write(p)
}

var errTooLarge = errors.New("the result is larger than 2 MiB; make the template produce less")
