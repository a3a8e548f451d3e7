package compose

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Limits on one file, after aliases, variables, env files and port ranges are expanded.
const (
	maxValues       = 100_000
	maxExpandedSize = 16 << 20
	maxDepth        = 64
)

// mapping is a YAML mapping, in the form that the schema validator and Docker's loader take.
type mapping = map[string]any

// document is one Compose file.
type document struct {
	*reader
	file string
	root mapping
	// lines holds the line of each key, such as services.web.ports.0.
	lines map[string]int
	// interpolated holds the keys whose values used a variable.
	interpolated map[string]bool
	// respelled holds the keys of numbers that format differently from how they are written.
	respelled    map[string]bool
	values, size int // counted against the limits
}

func (d *document) at(key string) Position {
	for parent := key; ; {
		if line, ok := d.lines[parent]; ok {
			return Position{File: d.file, Line: line, Key: key}
		}
		i := strings.LastIndexByte(parent, '.')
		if i < 0 {
			return Position{File: d.file, Key: key}
		}
		parent = parent[:i]
	}
}

func join(parent, name string) string {
	if parent == "" {
		return name
	}
	return parent + "." + name
}

// charge counts expanded content against the limits.
func (d *document) charge(key string, values, size int) error {
	d.values += values
	d.size += size
	if d.values > maxValues || d.size > maxExpandedSize {
		return d.at(key).errorf("the file expands to more than %d values or %d MiB; use fewer aliases or split the stack", maxValues, maxExpandedSize>>20)
	}
	return nil
}

// parse sets d.root, with aliases and variables expanded.
func (d *document) parse(text string) error {
	var first, second yaml.Node
	decoder := yaml.NewDecoder(strings.NewReader(text))
	err := decoder.Decode(&first)
	if errors.Is(err, io.EOF) {
		return d.at("").errorf("the file is empty")
	}
	if err == nil {
		err = decoder.Decode(&second)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return d.syntaxError(err, text)
	}
	if len(second.Content) > 0 && second.Content[0].ShortTag() != "!!null" {
		d.warnf(Position{File: d.file, Line: second.Line}, "only the first YAML document is read; move the others to files of their own")
	}
	root, err := d.value(first.Content[0], "", 0)
	if err != nil {
		return err
	}
	if d.root, _ = root.(mapping); d.root == nil {
		return d.at("").errorf("not a Compose file: expected a mapping with the key services")
	}
	return nil
}

func (d *document) syntaxError(err error, text string) error {
	at, message := d.at(""), strings.TrimPrefix(err.Error(), "yaml: ")
	if _, err := fmt.Sscanf(message, "line %d:", &at.Line); err == nil {
		_, message, _ = strings.Cut(message, ": ")
	}
	// The parser's messages do not name the characters that copying and pasting brings in.
	for i, line := range strings.Split(text, "\n") {
		var cause string
		switch {
		case strings.HasPrefix(line, "```"):
			cause = "is a Markdown fence; remove it"
		case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
			cause = "is indented with a tab; use spaces"
		case strings.Contains(line, "\u00a0"):
			cause = "has a no-break space; use a plain space"
		default:
			continue
		}
		return at.errorf("invalid YAML: %s; line %d %s", message, i+1, cause)
	}
	return at.errorf("invalid YAML: %s", message)
}

func (d *document) value(n *yaml.Node, key string, depth int) (any, error) {
	if err := d.enter(n, key, depth); err != nil {
		return nil, err
	}
	switch n.Kind {
	case yaml.AliasNode:
		return d.value(n.Alias, key, depth+1)
	case yaml.MappingNode:
		out := mapping{}
		return out, d.fill(out, n, key, depth)
	case yaml.SequenceNode:
		out := make([]any, len(n.Content))
		for i, item := range n.Content {
			itemKey := join(key, strconv.Itoa(i))
			d.lines[itemKey] = item.Line
			var err error
			if out[i], err = d.value(item, itemKey, depth+1); err != nil {
				return nil, err
			}
		}
		return out, nil
	default:
		return d.scalar(n, key)
	}
}

// enter applies the limits to a node. It also rejects custom tags, which would otherwise be
// dropped and leave a value with the opposite meaning.
func (d *document) enter(n *yaml.Node, key string, depth int) error {
	if depth > maxDepth {
		return Position{File: d.file, Line: n.Line}.errorf("values are nested more than %d levels deep, or an anchor contains itself", maxDepth)
	}
	if n.Tag != "" && !strings.HasPrefix(n.Tag, "!!") {
		return d.at(key).errorf("the tag %.40s is not supported in stack files; remove it, and set the key in only one file", n.Tag)
	}
	return d.charge(key, 1, len(key)+len(n.Value))
}

func (d *document) scalar(n *yaml.Node, key string) (any, error) {
	if tag := n.ShortTag(); tag == "!!str" || tag == "!!timestamp" {
		return d.interpolate(n.Value, key)
	}
	var out any
	if err := n.Decode(&out); err != nil {
		return nil, d.at(key).errorf("the value is not a valid %s", n.ShortTag())
	}
	if tag := n.ShortTag(); (tag == "!!int" || tag == "!!float") && text(out) != n.Value {
		d.respelled[key] = true
	}
	return out, nil
}

// fill adds the entries of the mapping n that out lacks. Its own keys take precedence over those
// that it merges with "<<".
func (d *document) fill(out mapping, n *yaml.Node, key string, depth int) error {
	var merged []*yaml.Node
	seen := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if name.Kind == yaml.AliasNode {
			name = name.Alias
		}
		at := Position{File: d.file, Line: name.Line, Key: join(key, name.Value)}
		if err := d.charge(key, 0, len(at.Key)); err != nil {
			return err
		}
		switch _, overridden := out[name.Value]; {
		case name.Kind != yaml.ScalarNode:
			return Position{File: d.file, Line: name.Line, Key: key}.errorf("a key is not text; quote a value that starts with {{")
		case name.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case name.ShortTag() == "!!merge":
			merged = append(merged, value)
		case seen[name.Value] > 0:
			return at.errorf("the key is already set on line %d; remove one of them", seen[name.Value])
		case !overridden:
			d.lines[at.Key] = name.Line
			var err error
			if out[name.Value], err = d.value(value, at.Key, depth+1); err != nil {
				return err
			}
		}
		seen[name.Value] = name.Line
	}
	return d.merge(out, merged, key, depth+1)
}

func (d *document) merge(out mapping, sources []*yaml.Node, key string, depth int) error {
	for _, n := range sources {
		line := n.Line
		if n.Kind == yaml.AliasNode {
			n = n.Alias
		}
		if n.Kind != yaml.MappingNode {
			return Position{File: d.file, Line: line, Key: key}.errorf("<< can merge only mappings")
		}
		if err := d.enter(n, key, depth); err != nil {
			return err
		}
		if err := d.fill(out, n, key, depth); err != nil {
			return err
		}
	}
	return nil
}
