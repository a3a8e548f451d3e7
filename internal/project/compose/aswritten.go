package compose

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"

	"skep/api"
	"skep/internal/access/redact"
)

// This file turns the merged settings of a project back into text that an error can show and the user can paste.

// namedValue is a scalar with the nearest key above it, or a variable with its value.
type namedValue struct{ name, value string }

// quoter copies the settings of one service or job. It writes variables in place of their values, and replaces
// each credential that the files spell out with a new variable.
type quoter struct {
	*reader
	// section and owner name the service or job.
	section, owner string
	// written holds the text in the files for each value. It is "" if that text would not give the value elsewhere.
	written map[namedValue]string
	// hidden holds the values of the new variables. The quoters of one replacement share it.
	hidden map[string]string
}

func (r *reader) newQuoter(section, name string, hidden map[string]string) quoter {
	q := quoter{reader: r, section: section, owner: name, written: map[namedValue]string{}, hidden: hidden}
	key := join(section, name)
	for _, b := range slices.Backward(r.inherited[key]) {
		q.collect(b.document, b.key, "", child(b.root, section)[strings.TrimPrefix(b.key, section+".")])
	}
	for _, d := range r.documents {
		q.collect(d, key, "", child(d.root, section)[name])
	}
	return q
}

// takesVariables reports whether an entry of a setting that has no value gets that of the variable with its name.
func takesVariables(setting string) bool { return setting == "environment" || setting == "args" }

// hasNamedValues reports whether a setting is a mapping whose names the user chooses.
func hasNamedValues(setting string) bool {
	return takesVariables(setting) || slices.Contains([]string{"labels", "annotations", "options", "driver_opts"}, setting)
}

// collect adds the scalars below a key of a document to q.written.
func (q quoter) collect(d *document, key, name string, value any) {
	passThrough := func(variable string) { q.remember(variable, d.env[variable], "${"+variable+"}") }
	switch value := value.(type) {
	case mapping:
		for inner, item := range value {
			if item == nil && takesVariables(name) {
				passThrough(inner)
			}
			q.collect(d, join(key, inner), inner, item)
		}
	case []any:
		for i, item := range value {
			q.collect(d, itemKey(key, i), name, item)
		}
	case string:
		written, hasVariables := d.templates[key]
		if !hasVariables {
			written = value
		}
		q.remember(name, value, written)
		if variable, assigned, hasValue := strings.Cut(value, "="); hasValue && hasNamedValues(name) {
			q.remember(variable, assigned, strings.TrimPrefix(written, variable+"="))
		} else if takesVariables(name) {
			passThrough(variable)
		}
	case int, float64, bool: // merging can turn these into text
		q.written[namedValue{name, text(value)}] = text(value)
	}
}

func (q quoter) remember(name, value, written string) {
	// An included file can have variables of its own.
	if expanded, err := template.Substitute(written, q.lookupEnv); err != nil || expanded != value {
		written = ""
	}
	q.written[namedValue{name, value}] = written
}

// quote returns a copy of the value of a setting, without extensions.
func (q quoter) quote(setting string, value any) any {
	if hasNamedValues(setting) {
		return q.quoteNamedValues(value)
	}
	switch value := value.(type) {
	case mapping:
		out := mapping{}
		for name, item := range value {
			if name != "#extensions" {
				out[name] = q.quote(name, item)
			}
		}
		return out
	case []any:
		return q.quoteList(setting, value)
	}
	return q.quoteList(setting, []any{value})[0]
}

// quoteList treats a list as a command, in which one argument can mark the next as a credential.
func (q quoter) quoteList(setting string, items []any) []any {
	var arguments []string
	for _, item := range items {
		arguments = append(arguments, withPlainReferences(text(q.restore(setting, item))))
	}
	credentials := credentialsIn(&api.ContainerSpec{Args: arguments})
	out := make([]any, len(items))
	for i, item := range items {
		switch item.(type) {
		case mapping, []any:
			out[i] = q.quote(setting, item)
		default:
			isShown := func(credential string) bool { return strings.Contains(arguments[i], credential) }
			isCommand := setting == "command" || setting == "entrypoint"
			mayBeSecret := slices.ContainsFunc(credentials, isShown) || isCommand && q.hasUnknownOrigin(setting, item)
			out[i] = q.quoteScalar(setting, item, mayBeSecret)
		}
	}
	return out
}

// quoteNamedValues accepts a mapping, or a list of NAME=VALUE.
func (q quoter) quoteNamedValues(value any) mapping {
	out := mapping{}
	switch value := value.(type) {
	case mapping:
		maps.Copy(out, value)
	case []any:
		for _, item := range value {
			name, assigned, hasValue := strings.Cut(text(item), "=")
			out[name] = nil
			if hasValue {
				out[name] = assigned
			}
		}
	}
	for _, name := range sortedKeys(out) {
		plain := withPlainReferences(text(q.restore(name, out[name])))
		isCredential := plain != plainReference && len(credentialsIn(&api.ContainerSpec{Env: []string{name + "=" + plain}})) > 0
		out[name] = q.quoteScalar(name, out[name], isCredential || q.hasUnknownOrigin(name, out[name]))
	}
	return out
}

// restore returns a scalar as the files have it.
func (q quoter) restore(name string, value any) any {
	written := q.written[namedValue{name, text(value)}]
	if value != nil && strings.Contains(written, "$") {
		return written
	}
	if s, isText := value.(string); isText {
		return strings.ReplaceAll(s, "$", "$$")
	}
	return value
}

// hasUnknownOrigin reports whether a text may come from a variable, as in a job that extends another.
func (q quoter) hasUnknownOrigin(name string, value any) bool {
	s, _ := value.(string)
	_, isKnown := q.written[namedValue{name, s}]
	return s != "" && !isKnown
}

func (q quoter) quoteScalar(name string, value any, mayBeSecret bool) any {
	written, isKnown := q.written[namedValue{name, text(value)}]
	lacksVariable := isKnown && written == "" && text(value) != ""
	if mayBeSecret || lacksVariable {
		return "${" + q.hide(name, text(value)) + ":?}"
	}
	return q.restore(name, value)
}

var notInVariable = regexp.MustCompile(`^[0-9]|\W+`)

// hide returns the name of a variable that is to hold a value.
func (q quoter) hide(name, value string) string {
	base := strings.ToUpper(notInVariable.ReplaceAllString(q.owner+"_"+name, "_"))
	variable := base
	for n := 2; q.hasOtherValue(variable, value); n++ {
		variable = fmt.Sprintf("%s_%d", base, n)
	}
	q.hidden[variable] = value
	return variable
}

func (q quoter) hasOtherValue(variable, value string) bool {
	other, isTaken := q.hidden[variable]
	if !isTaken {
		other, isTaken = q.env[variable]
	}
	return isTaken && other != value
}

// plainReference is a form of reference that package redact does not take for a credential.
const plainReference = "$NAME"

// referenceWithoutDefault also matches a reference that is escaped for the container's shell.
var referenceWithoutDefault = regexp.MustCompile(`\$\$?(?:[A-Za-z_]\w*|\{\w+(?::?\?[^}]*|:?-)?\})`)

func withPlainReferences(written string) string {
	return referenceWithoutDefault.ReplaceAllLiteralString(written, plainReference)
}

func credentialsIn(c *api.ContainerSpec) []string {
	service := &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}
	return sortedKeys(redact.Of(nil, nil, service).Credentials())
}
