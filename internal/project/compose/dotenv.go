package compose

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"

	"skep/internal/sys/escape"
	"skep/internal/sys/userfile"
)

// readDotEnv adds the variables of a file in Compose's syntax to vars. A value can refer to those
// of outer, which take precedence, and to those of vars.
func (r *reader) readDotEnv(path string, outer, vars map[string]string) error {
	text, err := readText(path)
	if err != nil {
		return err
	}
	at, missed := Position{File: path}, map[string]bool{}
	tooLarge := r.charge(at, strings.Count(text, "\n")+strings.Count(text, "$"), len(text))
	for line := range strings.Lines(text) {
		if strings.Count(line, "${") > maxVariables {
			return at.errorf("a value uses more than %d variables", maxVariables)
		}
	}
	if tooLarge != nil {
		return tooLarge
	}
	lookup := func(name string) (string, bool) {
		value, ok := outer[name]
		if !ok {
			value, ok = vars[name]
		}
		if tooLarge = r.charge(at, 0, len(value)); tooLarge != nil {
			return "", true
		}
		missed[name] = missed[name] || !ok
		return value, ok
	}
	err = dotenv.ParseWithFormat(strings.NewReader(text), path, vars, dotenv.LookupFn(lookup), dotenv.DotEnv)
	if tooLarge != nil {
		return tooLarge
	}
	if err != nil {
		return at.errorf("%.200s", dotEnvFault(err))
	}
	r.noteReferences(text)
	at.File = r.firstNameOf(path)
	for _, name := range plainVariables(text) {
		if missed[name] && !r.mayBePassword(name) {
			r.warnOfVariable(at, name, "is not set and expands to nothing; for a dollar sign, use single quotes")
		}
	}
	isUnnamed := func(name string) bool { return missed[name] && r.mayBePassword(name) }
	for i, line := range strings.Split(text, "\n") {
		if slices.ContainsFunc(plainVariables(line), isUnnamed) {
			r.warnOfDollarSign(Position{File: at.File, Line: i + 1}, "use single quotes")
		}
	}
	r.dotEnvGaps[path] = gapsInDotEnv(text, missed)
	return nil
}

// firstNameOf returns the path by which a file was first read. A project's .env is often its env_file too, which has
// an absolute path, and would otherwise get each warning twice.
func (r *reader) firstNameOf(path string) string {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return path
	}
	if _, known := r.dotEnvNames[absolute]; !known {
		r.dotEnvNames[absolute] = path
	}
	return r.dotEnvNames[absolute]
}

// withEnvFiles returns env and the variables of files that env lacks. Later files override earlier ones.
func (r *reader) withEnvFiles(env map[string]string, files []string) (map[string]string, error) {
	vars := map[string]string{}
	for _, path := range files {
		if err := r.readDotEnv(path, env, vars); err != nil {
			return nil, err
		}
		for name, missing := range r.dotEnvGaps[path] {
			if _, overridden := env[name]; !overridden {
				r.incompleteVariables[name] = missing
			}
		}
		if !slices.Contains(r.envFiles, path) {
			r.envFiles = append(r.envFiles, path)
		}
	}
	maps.Copy(vars, env)
	return vars, nil
}

// unreadDotEnv returns the variables that docker compose would take from a .env file. The file is
// not part of the stack, so its faults are ignored.
func unreadDotEnv(path string, env map[string]string) map[string]string {
	vars := map[string]string{}
	if isRegular(path) {
		_ = newReader(Options{}).readDotEnv(path, env, vars)
	}
	return vars
}

// reportUnread warns if a variable that is not set is in the unread .env file.
func (r *reader) reportUnread(at Position, name string) {
	_, set := r.env[name]
	if _, inFile := r.unread[name]; inFile && !set && !r.reportedUnset[name] {
		r.reportedUnset[name] = true
		r.warnOfVariable(at, name, "is set only in .env, which is not read; add --env-file "+escape.Argument(r.unreadPath)+", or --compose")
	}
}

func readText(path string) (string, error) {
	data, err := userfile.Read(path, userfile.MaxText)
	if err != nil {
		return "", err
	}
	return decodeText(path, data)
}

func decodeText(file string, data []byte) (string, error) {
	text, err := userfile.DecodeText(data)
	if err != nil {
		return "", Position{File: file}.errorf("%w", err)
	}
	return text, nil
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
