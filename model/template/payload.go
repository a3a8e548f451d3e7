package template

import (
	"errors"
	"fmt"
	"strings"
	"text/template"

	"skep/api"
	"skep/model"
)

// Files backs the template functions secret, config and env. Secrets and configs are looked up by
// their target name.
type Files struct {
	Secret func(target string) ([]byte, error)
	Config func(target string) ([]byte, error)
	// Env is the task's environment, "NAME=value", already expanded.
	Env []string
}

// Payload expands the content of a secret or config. With a nil driver it returns content
// unchanged; a driver other than "golang" is an error. sensitive reports whether the template read
// a secret. Errors never quote the template or its values.
func (d Data) Payload(driver *api.Driver, content []byte, files Files) (expanded []byte, sensitive bool, err error) {
	if driver == nil {
		return content, false, nil
	}
	if driver.GetName() != model.TemplateDriver {
		return nil, false, fmt.Errorf("unknown templating driver %q; use %q or none", driver.GetName(), model.TemplateDriver)
	}
	// Only lookup errors are safe to return. Errors from text/template may quote values.
	var lookupErr error
	recordErr := func(text []byte, err error) (string, error) {
		if err != nil {
			lookupErr = err
		}
		return string(text), err
	}
	x := d.expansion()
	t, err := x.parse(string(content), template.FuncMap{
		"secret": func(target string) (string, error) {
			data, err := files.Secret(target)
			sensitive = sensitive || err == nil
			return recordErr(data, err)
		},
		"config": func(target string) (string, error) { return recordErr(files.Config(target)) },
		"env":    func(name string) string { return lookupEnv(files.Env, name) },
	})
	if err != nil {
		return nil, false, errors.New("template cannot be parsed (details are hidden because they may be secret)")
	}
	expanded, err = x.run(t)
	switch {
	case err == nil:
		return expanded, sensitive, nil
	case errors.Is(err, errTooMuchWork):
		return nil, false, errTooMuchWork
	case errors.Is(err, errTooLarge):
		return nil, false, errTooLarge
	case lookupErr != nil && !sensitive:
		return nil, false, lookupErr
	}
	return nil, false, errors.New("template cannot be expanded (details are hidden because they may be secret)")
}

// lookupEnv returns the value of a variable. As in Docker, an unset variable is empty.
func lookupEnv(env []string, name string) string {
	for _, entry := range env {
		if n, value, _ := strings.Cut(entry, "="); n == name {
			return value
		}
	}
	return ""
}
