package compose

import (
	"errors"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	stacktemplate "github.com/docker/cli/cli/compose/template"
)

// maxVariables limits the references in one value, because their expansion takes quadratic time.
const maxVariables = 1000

// plainVariable matches an escaped dollar sign, or a reference that has no default.
var plainVariable = regexp.MustCompile(`\$\$|\$([A-Za-z_]\w*)|\$\{([A-Za-z_]\w*)\}`)

// interpolate expands the variables in a value. Where docker stack deploy accepts the value, its
// result applies. Messages do not quote the value, which may be a password.
func (d *document) interpolate(text, key string) (string, error) {
	if !strings.Contains(text, "$") {
		return text, nil
	}
	at := d.at(key)
	if strings.Count(text, "${") > maxVariables {
		return "", at.errorf("the value uses more than %d variables; move it to a config file", maxVariables)
	}
	var tooLarge error
	out, err := template.SubstituteWithOptions(text, func(name string) (string, bool) {
		value, ok := d.env[name]
		if tooLarge = d.charge(key, 0, len(value)); tooLarge != nil {
			return "", true
		}
		return value, ok
	}, template.WithoutLogging)
	switch _, missing := errors.AsType[*template.MissingRequiredError](err); {
	case tooLarge != nil:
		return "", tooLarge
	case missing:
		return "", at.errorf("%w", err)
	case err != nil:
		return "", at.errorf("invalid variable reference: write ${NAME}, or $$ for a dollar sign")
	}
	if dockers, err := stacktemplate.Substitute(text, d.lookupEnv); err == nil && dockers != out {
		d.warnf(at, "expanded as docker stack deploy does, which differs from docker compose; put braces around each variable, do not nest them, and write $$ for a dollar sign")
		out = dockers
	}
	for _, match := range plainVariable.FindAllStringSubmatch(text, -1) {
		name := match[1] + match[2]
		if _, set := d.env[name]; name != "" && !set && !d.reportedUnset[name] {
			d.reportedUnset[name] = true
			d.warnf(at, "the variable %s is not set and expands to nothing; export it, since .env is not read", name)
		}
	}
	d.interpolated[key] = out != text
	return out, nil
}

func (r *reader) lookupEnv(name string) (string, bool) {
	value, ok := r.env[name]
	return value, ok
}
