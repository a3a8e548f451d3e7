package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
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
		for _, child := range node {
			rejectOtherNames(child)
		}
	}
}

// violation is one reason why a file does not match the schema.
type violation struct {
	path    []string
	message string
	// weak marks a key that may count as unknown only because its neighbour is invalid.
	weak bool
}

// validate reports the most specific violation of the schema.
func (d *document) validate() error {
	compiled, err := specification()
	if err != nil {
		return err
	}
	err = compiled.Validate(d.root)
	invalid, ok := errors.AsType[*jsonschema.ValidationError](err)
	if !ok {
		return err
	}
	rank := func(v violation) int {
		if v.weak {
			return 2 * len(v.path)
		}
		return 2*len(v.path) + 1
	}
	best := slices.MinFunc(violations(invalid), func(a, b violation) int {
		return cmp.Or(cmp.Compare(rank(b), rank(a)), slices.Compare(a.path, b.path))
	})
	return d.at(strings.Join(best.path, ".")).errorf("%s", best.message)
}

const unknownKey = "unknown key; check its spelling and indentation"

func violations(err *jsonschema.ValidationError) []violation {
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
			out = append(out, violations(cause)...)
		}
	}
	if len(out) > 0 {
		return out
	}
	switch k := err.ErrorKind.(type) {
	case *kind.AdditionalProperties:
		return []violation{{path: append(slices.Clone(path), slices.Min(k.Properties)), message: unknownKey}}
	case *kind.FalseSchema:
		return []violation{{path: path, message: unknownKey, weak: true}}
	case *kind.UniqueItems:
		return []violation{{path: append(slices.Clone(path), fmt.Sprint(k.Duplicates[1])), message: "repeats an earlier entry; remove it"}}
	default:
		return []violation{{path: path, message: k.LocalizedString(message.NewPrinter(language.English))}}
	}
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
