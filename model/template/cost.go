package template

import (
	"errors"
	"fmt"
	"strings"
	"text/template"
	"text/template/parse"
)

const (
	// maxWork is the budget of one expansion: template bytes executed, counting every loop
	// iteration, plus bytes produced by functions. It takes under a second to exhaust.
	maxWork = 64 << 20
	// perNode is the fixed cost of executing a parse node or list.
	perNode = 256
	// growth is the maximum factor by which formatting or escaping lengthens an argument.
	growth = 10
	// maxWidth is the largest width that package fmt honours.
	maxWidth = 1_000_000
)

var errTooMuchWork = errors.New("template takes too long to expand; reduce its loops")

// charge deducts n from the budget.
func (x *expansion) charge(n int) error {
	if n < 0 || n > x.budget {
		return errTooMuchWork
	}
	x.budget -= n
	return nil
}

// meter prepends a charge to every node list in t and its nested templates, so that each loop
// iteration and recursive call is counted.
func (x *expansion) meter(t *template.Template) error {
	for _, defined := range t.Templates() {
		if err := meterList(defined.Root); err != nil {
			return err
		}
	}
	return nil
}

func meterList(list *parse.ListNode) error {
	if list == nil {
		return nil
	}
	cost := perNode
	for _, n := range list.Nodes {
		own, err := meterNode(n)
		if err != nil {
			return err
		}
		cost += perNode + own
	}
	payment, err := template.New("").Funcs(template.FuncMap{"pay": func(int) string { return "" }}).Parse(fmt.Sprintf("{{pay %d}}", cost))
	if err != nil {
		return err
	}
	list.Nodes = append(payment.Root.Nodes[:1:1], list.Nodes...)
	return nil
}

// meterNode meters the lists inside n and returns the cost of n without them.
func meterNode(n parse.Node) (cost int, err error) {
	var b *parse.BranchNode
	switch n := n.(type) {
	case *parse.IfNode:
		b = &n.BranchNode
	case *parse.RangeNode:
		b = &n.BranchNode
	case *parse.WithNode:
		b = &n.BranchNode
	default:
		return len(n.String()), nil
	}
	return len(b.Pipe.String()), errors.Join(meterList(b.List), meterList(b.ElseList))
}

// functions returns join and metered replacements for the built-ins that produce text. Each
// charges for its worst-case output before it allocates.
func (x *expansion) functions() template.FuncMap {
	return template.FuncMap{
		"pay": func(n int) (string, error) { return "", x.charge(n) },
		// join puts separator between the other arguments.
		"join": func(separator string, parts ...string) (string, error) {
			n := len(separator) * len(parts)
			for _, part := range parts {
				n += len(part)
			}
			return ifCharged(x.charge(n), func() string { return strings.Join(parts, separator) })
		},
		"print":    x.metered(func(args []any) string { return fmt.Sprint(args...) }),
		"println":  x.metered(func(args []any) string { return fmt.Sprintln(args...) }),
		"html":     x.metered(func(args []any) string { return template.HTMLEscaper(args...) }),
		"js":       x.metered(func(args []any) string { return template.JSEscaper(args...) }),
		"urlquery": x.metered(func(args []any) string { return template.URLQueryEscaper(args...) }),
		"printf": func(format string, args ...any) (string, error) {
			// With explicit indexes, every verb may print the longest argument.
			n := len(format) + widths(format) + strings.Count(format, "%")*growth*longest(args)
			return ifCharged(x.charge(n), func() string { return fmt.Sprintf(format, args...) })
		},
	}
}

// metered wraps a function that prints each argument once.
func (x *expansion) metered(f func(args []any) string) func(args ...any) (string, error) {
	return func(args ...any) (string, error) {
		return ifCharged(x.charge(growth*longest(args)*len(args)), func() string { return f(args) })
	}
}

func ifCharged(err error, f func() string) (string, error) {
	if err != nil {
		return "", err
	}
	return f(), nil
}

// longest returns the length of the longest of args as text.
func longest(args []any) int {
	n := 0
	for _, a := range args {
		if text, ok := a.(string); ok {
			n = max(n, len(text))
		} else {
			n = max(n, len(fmt.Sprint(a)))
		}
	}
	return n
}

// widths sums the numbers in format, as an upper bound on its widths and precisions.
func widths(format string) int {
	sum, number := 0, 0
	for i := range len(format) {
		switch c := format[i]; {
		case c >= '0' && c <= '9':
			number = min(number*10+int(c-'0'), maxWidth)
			continue
		case c == '*': // the width is an argument
			number = maxWidth
		}
		sum, number = sum+number, 0
	}
	return sum + number
}
