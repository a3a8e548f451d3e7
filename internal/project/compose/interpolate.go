package compose

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	stacktemplate "github.com/docker/cli/cli/compose/template"
)

// maxVariables limits the references in one value, because their expansion takes quadratic time.
const maxVariables = 1000

// plainVariable matches an escaped dollar sign, or a reference that has no default.
var plainVariable = regexp.MustCompile(`\$\$|\$([A-Za-z_]\w*)|\$\{([A-Za-z_]\w*)\}`)

// plainVariables returns the names of the references that have no default.
func plainVariables(text string) []string {
	var names []string
	for _, match := range plainVariable.FindAllStringSubmatch(text, -1) {
		if name := match[1] + match[2]; name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// interpolate expands the variables in a value, and returns nil for an invalid one. In a stack file
// that docker stack deploy accepts, its result applies. Messages do not quote the value, which may
// be a password.
func (d *document) interpolate(text, key string) (any, error) {
	if !strings.Contains(text, "$") {
		return text, nil
	}
	at := d.at(key)
	if strings.Count(text, "${") > maxVariables {
		d.failf(key, "the value uses more than %d variables; move it to a config file", maxVariables)
		return nil, nil
	}
	var tooLarge error
	out, err := template.Substitute(text, func(name string) (string, bool) {
		value, ok := d.env[name]
		if tooLarge = d.charge(key, 0, len(value)); tooLarge != nil {
			return "", true
		}
		d.reportUnread(at, name)
		if name == "PWD" && value != "" && strings.Contains(key, "volumes.") {
			d.mountsPWD = true
		}
		return value, ok
	})
	switch _, missing := errors.AsType[*template.MissingRequiredError](err); {
	case tooLarge != nil:
		return nil, tooLarge
	case missing:
		d.failf(key, "%w", err)
		return nil, nil
	case err != nil:
		d.failf(key, "invalid variable reference: write ${NAME}, or $$ for a dollar sign")
		return nil, nil //nolint:nilerr // failf has recorded the fault; err would quote the value
	}
	if !d.options.Compose {
		if dockers, err := stacktemplate.Substitute(text, d.lookupEnv); err == nil && dockers != out {
			d.warnf(at, "expanded as docker stack deploy does, which differs from docker compose; "+
				"put braces around each variable, do not nest them, and write $$ for a dollar sign")
			out = dockers
		}
	}
	d.reportUnset(text, key)
	d.recordGap(key, text, out)
	d.interpolated[key] = out != text
	d.templates[key] = text
	return out, nil
}

func (d *document) reportUnset(text, key string) {
	d.noteReferences(text)
	var unset []string
	for _, name := range plainVariables(text) {
		value, set := d.env[name]
		if value != "" {
			d.variablesWithValue[key] = append(d.variablesWithValue[key], name)
		}
		if set {
			continue
		}
		unset = append(unset, name)
		switch {
		case d.reportedUnset[name]:
		case d.mayBePassword(name):
			d.warnOfDollarSign(d.at(key), "write $$")
		default:
			d.reportedUnset[name] = true
			d.warnOfVariable(d.at(key), name, "is not set and expands to nothing")
		}
	}
	d.unset[key] = unset
}

func (r *reader) lookupEnv(name string) (string, bool) {
	value, ok := r.env[name]
	return value, ok
}
