package userfile

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/docker/cli/pkg/kvfile"
)

// ReadEnv returns the NAME=VALUE entries of a file in the format of docker's --env-file. Values
// are literal, and a bare name takes its value from lookup.
func ReadEnv(path string, lookup func(string) (string, bool)) (env, warnings []string, err error) {
	data, err := Read(path, MaxText)
	if err != nil {
		return nil, nil, err
	}
	text, err := DecodeText(data)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	for i, line := range strings.Split(text, "\n") {
		// Parse line by line, because kvfile's errors have no line numbers.
		entry, err := kvfile.ParseFromReader(strings.NewReader(line), func(name string) (string, bool) {
			value, ok := lookup(name)
			if !ok {
				warnings = append(warnings, fmt.Sprintf("%s:%d: skipped: the line has no '=' and names no variable of the current environment", path, i+1))
			}
			return value, ok
		})
		if errors.Is(err, bufio.ErrTooLong) {
			return nil, nil, fmt.Errorf("%s:%d: the line exceeds the limit of %dKiB; use a config for large values", path, i+1, bufio.MaxScanTokenSize>>10)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s:%d: %w; write NAME=VALUE", path, i+1, err)
		}
		switch name, value, _ := strings.Cut(line, "="); {
		case len(entry) == 0:
		case hasShellSyntax(value):
			warnings = append(warnings, fmt.Sprintf("%s:%d: quotes and '#' are part of the value of %s, as with docker --env-file", path, i+1, strings.TrimSpace(name)))
		case value != strings.TrimSpace(value):
			warnings = append(warnings, fmt.Sprintf("%s:%d: surrounding spaces are part of the value of %s, as with docker --env-file", path, i+1, strings.TrimSpace(name)))
		}
		env = append(env, entry...)
	}
	return env, warnings, nil
}

// hasShellSyntax reports whether a shell or Compose would strip quotes or a comment from value.
func hasShellSyntax(value string) bool {
	return strings.IndexAny(value, `"'`) == 0 || strings.Contains(value, " #")
}
