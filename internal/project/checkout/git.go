package checkout

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// git returns a command about the repository around dir.
func git(ctx context.Context, dir string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, "git", append([]string{"-c", "core.fsmonitor=false"}, args...)...)
	command.Dir = dir
	// In a hook, these variables would make git take dir for the top of the hook's repository.
	command.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains([]string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"}, name)
	})
	return command
}

// Tracked returns the tracked files at or below a path.
func Tracked(ctx context.Context, path string) (files []string) {
	dir := filepath.Dir(path)
	out, _ := git(ctx, dir, "--literal-pathspecs", "ls-files", "-z", "--", filepath.Base(path)).Output()
	for name := range strings.FieldsFuncSeq(string(out), func(r rune) bool { return r == 0 }) {
		files = append(files, filepath.Join(dir, name))
	}
	return files
}

// Ignored returns those of the absolute paths that the repository around dir ignores.
func Ignored(ctx context.Context, dir string, paths ...string) []string {
	if len(paths) == 0 {
		return nil
	}
	// A path outside the repository ends the command, so those that may be outside come last.
	var inside, outside []string
	for _, path := range paths {
		if relative, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(relative) {
			inside = append(inside, path)
		} else {
			outside = append(outside, path)
		}
	}
	paths = append(inside, outside...)
	check := git(ctx, dir, "check-ignore", "-z", "--stdin")
	check.Stdin = strings.NewReader(strings.Join(paths, "\x00"))
	out, _ := check.Output() // it also fails if no path is ignored
	ignored := strings.Split(string(out), "\x00")
	return slices.DeleteFunc(paths, func(path string) bool { return !slices.Contains(ignored, path) })
}
