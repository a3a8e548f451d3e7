package compose

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"skep/internal/stack/keyfile"
	"skep/internal/text/userfile"
	"skep/model"
)

// This file finds sent files that their owner may not want in the swarm.

// warnOfPrivateFiles warns about the keys and the git-ignored files that services are about to get for the first time.
func (t *translator) warnOfPrivateFiles(ctx context.Context) {
	var others []string
	for _, path := range sortedKeys(t.newlySent) {
		data, _ := userfile.Read(path, model.MaxConfigSize) // reading the config reports the error
		if bytes.Contains(data, []byte("PRIVATE KEY-----")) {
			t.warnf(t.at(t.newlySent[path]), "%.200s has a private key, and would be sent as a config; "+
				"if the service needs it, declare it under secrets, and otherwise move it away", path)
		} else {
			others = append(others, path)
		}
	}
	ignored := map[string][]string{} // by the key of their mount
	for _, path := range ignoredByGit(ctx, t.dir, others) {
		ignored[t.newlySent[path]] = append(ignored[t.newlySent[path]], path)
	}
	for key, paths := range ignored {
		names := paths[0]
		if len(paths) > 1 {
			names += fmt.Sprintf(" and %d more", len(paths)-1)
		}
		t.warnf(t.at(key), "git ignores %.250s, which would be sent; a deploy from another checkout will lack such files", names)
	}
}

// refuseKeyFile records an error if the file at path, which the setting key would send as a config, is a key file. It
// reports whether it has. Unlike a secret, a config can be read back from the swarm, and a site may serve it.
func (r *reader) refuseKeyFile(key, path string, data []byte) bool {
	kind := keyfile.Recognize(path, data)
	if kind == keyfile.None {
		return false
	}
	r.failf(key, "%.200s is %s, and would be sent as a config; move it out of the project, "+
		"and if a service needs it, declare it under secrets", path, kind)
	return true
}

// ignoredByGit returns those of the absolute paths that the repository around dir ignores. Without git or a
// repository, there are none.
func ignoredByGit(ctx context.Context, dir string, paths []string) []string {
	if len(paths) == 0 {
		return nil
	}
	// A path outside the repository ends the command, so those that may be outside come last.
	inside := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !within(path, dir) })
	outside := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return within(path, dir) })
	paths = append(inside, outside...)
	git := exec.CommandContext(ctx, "git", "-c", "core.fsmonitor=false", "check-ignore", "-z", "--stdin")
	git.Dir, git.Stdin = dir, strings.NewReader(strings.Join(paths, "\x00"))
	out, _ := git.Output() // it also fails if no path is ignored
	ignored := strings.Split(string(out), "\x00")
	return slices.DeleteFunc(paths, func(path string) bool { return !slices.Contains(ignored, path) })
}
