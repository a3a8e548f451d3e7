package move

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/text/escape"
	"skep/internal/volumes/mounts"
	"skep/internal/volumes/unnamed"
	"skep/model"
	"skep/store"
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
	if f.ReadOnly {
		return ", or " + deploy
	}
	return ", or if the service only reads it, add :ro and " + deploy
}

// warnOfAnonymousData names the anonymous volumes with data in the tasks that m stops.
func (p *planner) warnOfAnonymousData(m *skep.VolumeMove) {
	for _, t := range tasksToStop(p.s, m) {
		svc, exists := p.s.Services.Get(t.ServiceId)
		if !exists || model.Job(svc.Spec) {
			continue
		}
		volumes, _ := unnamed.AnonymousOf(p.s, p.index, t)
		for _, v := range volumes {
			if v.HasData {
				p.warn("service %s loses the data in its anonymous volume at %.200s, as at every restart: "+
					"to keep it, first take the steps that 'swarmctl cluster health' prints", store.NameOf(svc), v.Target)
			}
		}
	}
}
