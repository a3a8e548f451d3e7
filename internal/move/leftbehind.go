package move

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/mounts"
	"skep/internal/sys/escape"
	"skep/model"
)

// This file warns of the files on the source that the services of a move no longer get.

// warnOfCheckout says that the copies of files and read-only folders no longer follow the folder of their project.
func (p *planner) warnOfCheckout(m *skep.VolumeMove) {
	paths := p.boundPaths(group{services: m.Services})
	for _, f := range foldersIn(m) {
		isOnlyRead := func(b *boundPath) bool { return b.name == f.Name && !b.written }
		if f.IsFile || slices.ContainsFunc(paths, isOnlyRead) {
			p.warn("edits of %s on node %s no longer reach its service: edit it on node %s%s", f.Name, m.From.Hostname, m.To.Hostname, orSend(f))
		}
	}
}

// orSend returns the advice to send f with each deploy, or "" if a deploy would refuse that.
func orSend(f *skep.MovedVolume) string {
	tooLarge := f.Files > mounts.MaxSentFiles || f.SizeBytes > mounts.MaxSentBytes || f.IsFile && f.SizeBytes > model.MaxConfigSize
	hasWritableMountInside := !f.ReadOnly && !f.IsFile
	if tooLarge || hasWritableMountInside {
		return ""
	}
	deploy := fmt.Sprintf("deploy with 'swarmctl up --send %s'", escape.Argument("."+strings.TrimPrefix(f.Name, f.ProjectPath)))
	if !f.IsFile { // the node does not report where the links in a folder lead
		return ", or if no link leads out of it, " + deploy
	}
	if f.ReadOnly {
		return ", or " + deploy
	}
	return ", or if the service only reads it, add :ro and " + deploy
}
