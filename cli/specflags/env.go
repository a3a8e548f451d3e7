package specflags

import (
	"context"
	"errors"
	"os"

	"github.com/docker/cli/opts"

	"skep/cli/command"
	"skep/internal/sys/userfile"
)

// environment defines --env-file before --env, so that --env takes precedence.
func (f *Flags) environment() {
	f.list(listFlag{name: "env-file", usage: "environment variables from a `FILE` of NAME=VALUE lines", merge: true,
		open: func(_ context.Context, d *Draft) (listEditor, error) { return d.envEditor(d.readEnvFile) }})
	f.list(listFlag{name: "env", short: "e", usage: "an environment variable `NAME=VALUE`", key: "NAME", expand: opts.ValidateEnv,
		open: func(_ context.Context, d *Draft) (listEditor, error) { return d.envEditor(single(d.parseEnv)) }})
}

// parseEnv takes a variable literally. A bare NAME unsets a variable of the image.
func (d *Draft) parseEnv(v string) (string, error) {
	if command.KeyOf(v) == "" {
		return "", errors.New("a variable has no name: use NAME=VALUE, or --env-rm NAME to remove one")
	}
	if _, ok := os.LookupEnv(v); ok {
		d.warnf(`--env %s unsets the variable; to pass your value as docker does, use --env %[1]s="$%[1]s"`, v)
	}
	return v, nil
}

func (d *Draft) envEditor(parse func(string) ([]string, error)) (listEditor, error) {
	sameKey := func(have, v string) bool { return command.KeyOf(have) == command.KeyOf(v) }
	e := sliceEditor[string]{parse: parse, key: command.KeyOf, unique: true, matches: sameKey}
	switch {
	case d.process != nil:
		e.items = &d.process.Env
	case d.container() != nil:
		e.items = &d.container().Env
	default:
		return nil, errNoRuntime
	}
	return e, nil
}

func (d *Draft) readEnvFile(path string) ([]string, error) {
	env, warnings, err := userfile.ReadEnv(path, os.LookupEnv)
	d.warnings = append(d.warnings, warnings...)
	return env, err
}
