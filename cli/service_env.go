package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/docker/cli/opts"
	"github.com/docker/cli/pkg/kvfile"
)

// environment defines --env-file before --env, so that --env takes precedence.
func (f *specFlags) environment() {
	f.list(listFlag{name: "env-file", usage: "environment variables from a `FILE` of NAME=VALUE lines", merge: true,
		open: func(_ context.Context, d *draft) (listEditor, error) { return d.envEditor(d.readEnvFile) }})
	f.list(listFlag{name: "env", short: "e", usage: "an environment variable `NAME=VALUE`", key: "NAME", expand: opts.ValidateEnv,
		open: func(_ context.Context, d *draft) (listEditor, error) { return d.envEditor(single(d.parseEnv)) }})
}

// parseEnv takes a variable literally. A bare NAME unsets a variable of the image.
func (d *draft) parseEnv(v string) (string, error) {
	if keyOf(v) == "" {
		return "", errors.New("a variable has no name: use NAME=VALUE, or --env-rm NAME to remove one")
	}
	if _, ok := os.LookupEnv(v); ok {
		d.warnf(`--env %s unsets the variable; to pass your value as docker does, use --env %[1]s="$%[1]s"`, v)
	}
	return v, nil
}

func (d *draft) envEditor(parse func(string) ([]string, error)) (listEditor, error) {
	e := sliceEditor[string]{parse: parse, key: keyOf, unique: true, matches: func(have, v string) bool { return keyOf(have) == keyOf(v) }}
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

// readEnvFile reads a file in the format of docker's --env-file: values are literal, and a
// bare name takes its value from swarmctl's environment.
func (d *draft) readEnvFile(path string) ([]string, error) {
	data, err := readFile(path, maxTextFile)
	if err != nil {
		return nil, err
	}
	text, err := decodeText(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var env []string
	for i, line := range strings.Split(text, "\n") {
		// Parse line by line, because kvfile's errors have no line numbers.
		entry, err := kvfile.ParseFromReader(strings.NewReader(line), func(name string) (string, bool) {
			value, ok := os.LookupEnv(name)
			if !ok {
				d.warnf("%s:%d: skipped: the line has no '=' and names no variable of the current environment", path, i+1)
			}
			return value, ok
		})
		if errors.Is(err, bufio.ErrTooLong) {
			return nil, fmt.Errorf("%s:%d: the line exceeds the limit of %s; use a config for large values", path, i+1, bytesText(bufio.MaxScanTokenSize))
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w; write NAME=VALUE", path, i+1, err)
		}
		if name, value, _ := strings.Cut(line, "="); len(entry) > 0 && hasShellSyntax(value) {
			d.warnf("%s:%d: quotes and '#' are part of the value of %s, as with docker --env-file", path, i+1, strings.TrimSpace(name))
		}
		env = append(env, entry...)
	}
	return env, nil
}

// hasShellSyntax reports whether a shell or Compose would strip quotes or a comment from value.
func hasShellSyntax(value string) bool {
	return strings.IndexAny(value, `"'`) == 0 || strings.Contains(value, " #")
}
