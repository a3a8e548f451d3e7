package compose

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Limits on all files of a stack together, after aliases, variables, env files and port ranges are expanded.
const (
	maxValues       = 100_000
	maxExpandedSize = 16 << 20
	maxDepth        = 64
)

// maxEntries limits one mapping or list. The YAML library compares each key of a mapping with all others.
const maxEntries = 5000

// resetTag removes a key that an earlier file has set.
const resetTag = "!reset"

// document is one YAML document of a Compose file.
type document struct {
	*reader
	file string
	root mapping
	env  map[string]string // an included file can have variables of its own
	// translated marks the result of translating a project. Its keys are found in the project's files.
	translated bool
	// lines holds the line of each key, such as services.web.ports.0.
	lines map[string]int
	// interpolated holds the keys whose values used a variable.
	interpolated map[string]bool
	// templates holds the values that have a dollar sign as they are written, by key.
	templates map[string]string
	// respelled holds the keys of numbers that format differently from how they are written.
	respelled map[string]bool
	// rejected holds the keys whose values have an error.
	rejected map[string]bool
	// gaps holds the values that lack variables, by keys such as services.web.
	gaps map[string][]gap
	// variablesWithValue holds the variables that have filled a part of a value, by its key.
	variablesWithValue map[string][]string
}

func (r *reader) newDocument(file string, env map[string]string) *document {
	return &document{
		reader: r, file: file, env: env, lines: map[string]int{}, gaps: map[string][]gap{}, variablesWithValue: map[string][]string{},
		templates: map[string]string{}, interpolated: map[string]bool{}, respelled: map[string]bool{}, rejected: map[string]bool{},
	}
}

func (d *document) at(key string) Position {
	if d.translated {
		return d.reader.at(key)
	}
	for parent := key; parent != ""; parent = parentOf(parent) {
		if line, ok := d.lines[parent]; ok {
			return Position{File: d.file, Line: line, Key: key}
		}
	}
	return Position{File: d.file, Key: key}
}

// failf records the first error of a key.
func (d *document) failf(key, format string, args ...any) {
	if !d.rejected[key] {
		d.rejected[key] = true
		d.fail(d.at(key).errorf(format, args...))
	}
}

// charge counts expanded content against the limits. Beyond them, it stops the reader.
func (r *reader) charge(at Position, values, size int) error {
	r.values += values
	r.size += size
	if r.values <= maxValues && r.size <= maxExpandedSize {
		return nil
	}
	return r.stop(at.errorf("the files expand to more than %d values or %d MiB; use fewer aliases or split the stack",
		maxValues, maxExpandedSize>>20))
}

func (d *document) charge(key string, values, size int) error {
	return d.reader.charge(d.at(key), values, size)
}

// parse returns the documents of a file, with aliases and variables expanded. A stack file has one.
func (r *reader) parse(file, text string, env map[string]string) ([]*document, error) {
	if r.fileOrder[file] == 0 {
		r.fileOrder[file] = len(r.fileOrder) + 1
	}
	var documents []*document
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var node yaml.Node
		d := r.newDocument(file, env)
		switch err := decoder.Decode(&node); {
		case errors.Is(err, io.EOF) && len(documents) == 0:
			return nil, d.at("").errorf("the file is empty")
		case errors.Is(err, io.EOF):
			return documents, nil
		case err != nil:
			return nil, d.syntaxError(err, text)
		case len(documents) > 0 && node.Content[0].ShortTag() == "!!null":
			continue
		case len(documents) > 0 && !r.options.Compose:
			r.warnf(Position{File: file, Line: node.Line},
				"only the first YAML document is read; move the others to files of their own")
			return documents, nil
		}
		root, err := d.value(node.Content[0], "", 0)
		if err != nil {
			return nil, err
		}
		if d.root, _ = root.(mapping); d.root == nil {
			return nil, d.at("").errorf("not a Compose file: expected a mapping with the key services")
		}
		if err := d.countServices(); err != nil {
			return nil, err
		}
		if err := d.countEntries(&node); err != nil {
			return nil, err
		}
		documents = append(documents, d)
	}
}

// countEntries stops the reader at a mapping or list that is too long. It includes the values that are reset or overridden,
// because compose-go decodes those too.
func (d *document) countEntries(n *yaml.Node) error {
	entries := len(n.Content)
	if n.Kind == yaml.MappingNode {
		entries /= 2
	}
	if entries > maxEntries {
		at := Position{File: d.file, Line: n.Line}
		return d.stop(at.errorf("the mapping or list that starts here has %d entries, and the maximum is %d; "+
			"move such settings to a file that the service mounts", entries, maxEntries))
	}
	for _, inner := range n.Content {
		if err := d.countEntries(inner); err != nil {
			return err
		}
	}
	return nil
}

// countServices stops the reader once the files have more services than a stack may have. The loaders would take
// quadratic time for them.
func (d *document) countServices() error {
	for name := range child(d.root, "services") {
		d.serviceKeys[name] = true
	}
	if err := Check(len(d.serviceKeys), 0); err != nil {
		return d.stop(d.at("services").errorf("%w", err))
	}
	return nil
}

var unquotedSchedule = regexp.MustCompile(`^\s*[\w.-]+:\s+(\*[ /]|@[a-z]+\s*$)`)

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
		case unquotedSchedule.MatchString(line):
			cause = "has a schedule that starts with * or @; put it in quotes"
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
	switch custom := n.Tag != "" && !strings.HasPrefix(n.Tag, "!!"); {
	case custom && d.options.Compose && (n.Tag == "!override" || n.Tag == resetTag):
		n.Tag = "" // compose-go applies it
	case custom: // dropping the tag would leave a value with the opposite meaning
		d.failf(key, "the tag %.40s is not supported; only --compose reads !reset and !override", n.Tag)
		return nil, nil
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
			entryKey := itemKey(key, i)
			d.lines[entryKey] = item.Line
			var err error
			if out[i], err = d.value(item, entryKey, depth+1); err != nil {
				return nil, err
			}
		}
		return out, nil
	default:
		return d.scalar(n, key)
	}
}

// enter applies the limits to a node.
func (d *document) enter(n *yaml.Node, key string, depth int) error {
	if depth > maxDepth {
		return Position{File: d.file, Line: n.Line}.errorf("values are nested more than %d levels deep, or an anchor contains itself", maxDepth)
	}
	return d.charge(key, 1, len(key)+len(n.Value))
}

func (d *document) scalar(n *yaml.Node, key string) (any, error) {
	if tag := n.ShortTag(); tag == "!!str" || tag == "!!timestamp" {
		return d.interpolate(n.Value, key)
	}
	var out any
	if err := n.Decode(&out); err != nil {
		d.failf(key, "the value is not a valid %s", n.ShortTag())
	}
	if mode, ok := out.(int); ok && strings.HasSuffix(key, ".mode") && looksOctal(n.Value) {
		d.warnf(d.at(key), "%s is a decimal number and means mode %#o; write 0%[1]s", n.Value, mode)
	}
	if tag := n.ShortTag(); (tag == "!!int" || tag == "!!float") && text(out) != n.Value {
		d.respelled[key] = true
	}
	return out, nil
}

// looksOctal reports whether a decimal number would be a usual file mode if it had a leading zero.
// Modes that are decimal on purpose, such as 288 and 420, would not.
func looksOctal(digits string) bool {
	mode, err := strconv.ParseUint(digits, 8, 12)
	owner, group, others := mode>>6&7, mode>>3&7, mode&7
	return err == nil && digits[0] != '0' && owner&4 != 0 && group&^owner == 0 && others&^group == 0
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
			d.failf(key, "a key is not text; quote a value that starts with {{")
		case name.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case name.ShortTag() == "!!merge":
			merged = append(merged, value)
		case seen[name.Value] > 0:
			d.fail(at.errorf("the key is already set on line %d; remove one of them", seen[name.Value]))
		case value.Tag == resetTag && d.options.Compose:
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
			d.fail(Position{File: d.file, Line: line, Key: key}.errorf("<< can merge only mappings"))
			continue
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
