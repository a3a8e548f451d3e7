package compose

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"skep/internal/access/keyfile"
	"skep/internal/data/mounts"
	"skep/internal/project/checkout"
	"skep/internal/sys/userfile"
	"skep/model"
)

// This file finds sent files that their owner may not want in the swarm.

// PrivateFiles are the files with variables or private keys that one mount of a folder would be the first to send to a
// service, and that git does not track.
type PrivateFiles struct {
	// Folder is the absolute path of the mount's source, and Target its path in the container.
	Folder, Target string
	// Names are relative to both.
	Names []string
}

// privateKey matches the start of a key in PEM, also within a string. Code that handles keys has only its first line.
var privateKey = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*PRIVATE KEY( BLOCK)?-----(\s*\n|(\\r|\\n| )*[A-Za-z0-9+/\\]{40})`)

// looksPrivate reports whether a file has variables, by its name, or a private key.
func looksPrivate(path string) bool {
	if name := filepath.Base(path); name == ".env" || strings.HasPrefix(name, ".env.") {
		return true
	}
	data, _ := userfile.Read(path, model.MaxConfigSize) // reading the config reports the error
	return privateKey.Match(data)
}

// noteSentFromFolder remembers a file that looks private, and that the mount of folder at target is the first to send.
func (s serviceTranslator) noteSentFromFolder(folder, target, file string) {
	name, _ := filepath.Rel(folder, file) // both are absolute
	isDeployed := mounts.HasConfigAt(s.swarm.Services[s.serviceName(s.Name)], filepath.Join(target, name))
	if isDeployed || !looksPrivate(file) {
		return
	}
	i := slices.IndexFunc(s.extras.privateFiles, func(p PrivateFiles) bool { return p.Target == target })
	if i < 0 {
		i = len(s.extras.privateFiles)
		s.extras.privateFiles = append(s.extras.privateFiles, PrivateFiles{Folder: folder, Target: target})
	}
	s.extras.privateFiles[i].Names = append(s.extras.privateFiles[i].Names, name)
}

// dropTrackedFiles leaves only the untracked ones among the private files of s. A deploy refuses those, so they need no
// warning.
func (s serviceTranslator) dropTrackedFiles(ctx context.Context) {
	var untracked []PrivateFiles
	for _, p := range s.extras.privateFiles {
		p.Names = slices.DeleteFunc(p.Names, func(name string) bool {
			return len(checkout.Tracked(ctx, filepath.Join(p.Folder, name))) > 0
		})
		for _, name := range p.Names {
			delete(s.newlySent, filepath.Join(p.Folder, name))
		}
		if len(p.Names) > 0 {
			untracked = append(untracked, p)
		}
	}
	s.extras.privateFiles = untracked
}

// warnOfPrivateFiles warns about the other keys and git-ignored files that services are about to get for the first time.
func (t *translator) warnOfPrivateFiles(ctx context.Context) {
	var others []string
	for _, path := range sortedKeys(t.newlySent) {
		data, _ := userfile.Read(path, model.MaxConfigSize) // reading the config reports the error
		if privateKey.Match(data) {
			t.warnf(t.at(t.newlySent[path]), "%.200s has a private key, and would be sent as a config; "+
				"if the service needs it, declare it under secrets, and otherwise move it away", path)
		} else {
			others = append(others, path)
		}
	}
	ignored := map[string][]string{} // by the key of their mount
	for _, path := range checkout.Ignored(ctx, t.dir, others...) {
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
