package compose

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// specification returns compose-go's schema of the Compose Specification. Its own validator returns
// only text, from which the key cannot be recovered.
var specification = sync.OnceValues(compileSchema)

func compileSchema() (*jsonschema.Schema, error) {
	const name = "urn:compose-spec"
	parsed, err := jsonschema.UnmarshalJSON(strings.NewReader(schema.Schema))
	if err != nil {
		return nil, err
	}
	rejectOtherNames(parsed)
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource(name, parsed); err != nil {
		return nil, err
	}
	return compiler.Compile(name)
}

// rejectOtherNames closes the mappings that the schema describes only by a pattern of names, such
// as ulimits. It would accept anything under other names, and Docker's loader panics on some of that.
func rejectOtherNames(node any) {
	switch node := node.(type) {
	case []any:
		for _, item := range node {
			rejectOtherNames(item)
		}
	case mapping:
		if patterns, ok := node["patternProperties"].(mapping); ok && patterns["^x-"] == nil {
			node["additionalProperties"] = false
		}
		for _, value := range node {
			rejectOtherNames(value)
		}
	}
}

// violation is one reason why a file does not match the schema.
type violation struct {
	path    []string
	message string
	// unknown marks a key that the validator did not recognize. It also reports the valid
	// neighbours of an invalid key in this way.
	unknown bool
}

// validate reports the violations of the schema, and removes the values that cause them.
func (d *document) validate() {
	compiled, err := specification()
	if err != nil {
		_ = d.stop(err)
		return
	}
	invalid, ok := errors.AsType[*jsonschema.ValidationError](compiled.Validate(d.root))
	if !ok {
		return
	}
	for _, v := range d.violations(invalid) {
		if last := len(v.path) - 1; v.unknown {
			known := keysAt(compiled, v.path[:last])
			if slices.Contains(known, v.path[last]) {
				continue
			}
			v.message = "unknown key; " + suggest(v.path[last], known, "check its spelling and indentation")
		}
		d.failf(strings.Join(v.path, "."), "%s", v.message)
		remove(d.root, v.path)
	}
}

// validateTopLevel reports unknown top-level keys, which compose-go drops from an included file.
func (d *document) validateTopLevel() {
	top := *d
	top.root = mapping{}
	others := []string{"version", "name", "include", "jobs", "models"}
	for name := range d.root {
		isKnown := sectionType(name) != nil || slices.Contains(others, name) || strings.HasPrefix(name, "x-")
		if !isKnown {
			top.root[name] = nil
		}
	}
	if len(top.root) > 0 { // a valid project is spared the time to compile the schema
		top.validate()
	}
}

// keysAt returns the keys that a schema allows in the mapping at path.
func keysAt(s *jsonschema.Schema, path []string) []string {
	if s == nil {
		return nil
	}
	var keys []string
	for _, part := range slices.Concat([]*jsonschema.Schema{s.Ref}, s.AllOf, s.OneOf, s.AnyOf) {
		keys = append(keys, keysAt(part, path)...)
	}
	if len(path) == 0 {
		return append(keys, sortedKeys(s.Properties)...)
	}
	items, _ := s.Items.(*jsonschema.Schema)
	children := []*jsonschema.Schema{s.Properties[path[0]], items, s.Items2020}
	for pattern, inner := range s.PatternProperties {
		if pattern.MatchString(path[0]) {
			children = append(children, inner)
		}
	}
	for _, inner := range children {
		keys = append(keys, keysAt(inner, path[1:])...)
	}
	return keys
}

// remove deletes the value at path. In a list it sets the whole item to nil, so that the other items
// keep their keys.
func remove(parent any, path []string) {
	if len(path) == 0 {
		return
	}
	switch parent := parent.(type) {
	case []any:
		if i, err := strconv.Atoi(path[0]); err == nil {
			parent[i] = nil
		}
	case mapping:
		if len(path) == 1 {
			delete(parent, path[0])
		} else {
			remove(parent[path[0]], path[1:])
		}
	}
}

func (d *document) violations(err *jsonschema.ValidationError) []violation {
	path := err.InstanceLocation
	if types := wantedTypes(err, len(path)); len(types) > 0 {
		names := strings.NewReplacer("object", "a mapping", "array", "a list", "string", "a string", "number", "a number",
			"integer", "an integer", "boolean", "true or false", "null", "empty")
		slices.Sort(types)
		types = slices.Compact(types)
		return []violation{{path: path, message: "must be " + names.Replace(strings.Join(types, " or ")) + stringHint(path, types)}}
	}
	var out []violation
	for _, cause := range err.Causes {
		_, alternative := err.ErrorKind.(*kind.OneOf)
		if !alternative || len(wantedTypes(cause, len(path))) == 0 {
			out = append(out, d.violations(cause)...)
		}
	}
	if len(err.Causes) > 0 {
		return out
	}
	switch k := err.ErrorKind.(type) {
	case *kind.AdditionalProperties:
		for _, name := range k.Properties {
			out = append(out, violation{path: append(slices.Clone(path), name), unknown: true})
		}
		return out
	case *kind.FalseSchema:
		return []violation{{path: path, unknown: true}}
	case *kind.Enum:
		var choices []string
		for _, choice := range k.Want {
			choices = append(choices, text(choice))
		}
		advice := suggestChoice(text(k.Got), choices)
		return []violation{{path: path, message: fmt.Sprintf("unknown value %.40q; %s", text(k.Got), advice)}}
	case *kind.UniqueItems:
		if d.options.Compose { // compose-go removes most duplicates
			return nil
		}
		path = append(slices.Clone(path), strconv.Itoa(k.Duplicates[1]))
		return []violation{{path: path, message: "repeats an earlier entry; remove it"}}
	case *kind.Required:
		if d.options.Compose && (d.incomplete || d != d.documents[0]) { // an earlier file may have the key
			return nil
		}
	}
	return []violation{{path: path, message: err.ErrorKind.LocalizedString(message.NewPrinter(language.English))}}
}

// stringHint explains how to write a value that may only be a string. Quotes alone would turn a
// size into bytes, and leave a duration invalid.
func stringHint(path, types []string) string {
	if len(path) == 0 || !slices.Equal(types, []string{"string"}) {
		return ""
	}
	switch path[len(path)-1] {
	case "memory":
		return " with a unit, such as 512M"
	case "delay", "interval", "monitor", "start_interval", "start_period", "stop_grace_period", "timeout", "window":
		return " with a unit, such as 30s"
	}
	return "; put it in quotes"
}

// wantedTypes returns the allowed types if all that err reports is that the value at the given
// depth has another type.
func wantedTypes(err *jsonschema.ValidationError, depth int) []string {
	if len(err.InstanceLocation) != depth {
		return nil
	}
	if k, ok := err.ErrorKind.(*kind.Type); ok {
		return slices.Clone(k.Want)
	}
	var all []string
	for _, cause := range err.Causes {
		types := wantedTypes(cause, depth)
		if len(types) == 0 {
			return nil
		}
		all = append(all, types...)
	}
	return all
}
