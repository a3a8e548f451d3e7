package apply

import (
	"context"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/mounts"
	"skep/internal/project/placement"
)

// mountsRecord returns the record to store with spec, or nil if it does not change. old is nil for a new service.
//
// An admin's deploy on a node makes the files there live. After any other deploy, an undo or a rollback, the new tasks
// get the copies in spec. One that leaves the tasks alone changes nothing, so that a crash does not bring an old copy back.
// A service that has never had live files gets them only with new tasks. The deploy then sees whether it can read them.
// An unattended update brings no other copies, so it leaves the files as they are.
func (d *Deployment) mountsRecord(ctx context.Context, old *api.Service, spec *api.ServiceSpec) *skep.ServiceMounts {
	s, declared := d.store.Read(), d.byName[spec.Annotations.Name].GetMounts()
	record := mounts.WithCodePaths(s, spec, mounts.Deployed(s, spec, declared), d.acceptedCodePaths(s, old, spec))
	if d.Options.Unattended && !rights.From(ctx).Restricted() {
		return record
	}
	byAdminOnNode := len(declared.GetLiveFiles()) > 0 && !d.Options.Rollback && !rights.From(ctx).Restricted()
	earlier := mounts.LiveFiles(s, spec)
	renews := byAdminOnNode && len(earlier) > 0
	if !renews && !d.changesTasks(s, old, spec) {
		return record
	}
	if byAdminOnNode && placement.IsSingle(spec) {
		return mounts.WithLiveFiles(s, spec, record, withConfigIDs(declared.LiveFiles, spec))
	}
	return mounts.WithLiveFiles(s, spec, record, suspended(earlier))
}

// suspended unties files from their configs, so that no task gets them.
func suspended(files []*skep.LiveFile) (untied []*skep.LiveFile) {
	for _, f := range files {
		untied = append(untied, &skep.LiveFile{NodeId: f.NodeId, Path: f.Path, Target: f.Target})
	}
	return untied
}

// withConfigIDs ties each file to the config that spec has at its target.
func withConfigIDs(declared []*skep.LiveFile, spec *api.ServiceSpec) (files []*skep.LiveFile) {
	for _, f := range declared {
		for _, c := range spec.Task.GetContainer().GetConfigs() {
			if c.GetFile().GetName() == f.Target {
				files = append(files, &skep.LiveFile{NodeId: f.NodeId, Path: f.Path, Target: f.Target, ConfigId: c.ConfigId})
			}
		}
	}
	return files
}
