package compose

import (
	"cmp"
	"path/filepath"
	"slices"

	"github.com/docker/cli/cli/compose/types"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/state"
	"skep/model"
)

// This file turns the names in the label skep.backup.exclude into the sources of the deployed mounts.

func renameExclusions(labels map[string]string, rename func(string) string) {
	names := state.BackupExclusions(labels)
	for i, name := range names {
		names[i] = rename(name)
	}
	if len(names) > 0 {
		labels[state.BackupExcludeLabel] = state.FormatBackupPaths(names)
	}
}

// translateExclusions replaces each of the project's folders with the volume or the node's path that it becomes.
func (s serviceTranslator) translateExclusions() {
	renameExclusions(s.Deploy.Labels, func(name string) string {
		m := s.relative[filepath.Clean(s.localPath(name))]
		if _, isVolume := s.project.Volumes[name]; isVolume || m == nil || !s.isRelative(name) {
			return name
		}
		if m.outcome == mounts.KeptFolder {
			return m.Folder.Path
		}
		return cmp.Or(m.volume, m.path)
	})
}

func (s serviceBuilder) resolveExclusions(spec *api.ServiceSpec) {
	renameExclusions(spec.Annotations.Labels, func(name string) string {
		if declared, isVolume := s.config.Volumes[name]; isVolume {
			return s.scoped(name, declared.Name)
		}
		if slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Source == s.path(name) }) {
			return s.path(name)
		}
		return name
	})
}

// checkExclusions warns of the names that leave nothing out.
func (b *builder) checkExclusions() {
	for _, svc := range b.stack.Services {
		for _, name := range state.BackupExclusions(svc.Spec.Annotations.Labels) {
			if reason := b.whyNotExcluded(svc.Spec, name); reason != "" {
				b.warnf(svc.Source, "%s does not leave out %.200s: %s", state.BackupExcludeLabel, name, reason)
			}
		}
	}
}

func (b *builder) whyNotExcluded(spec *api.ServiceSpec, name string) string {
	mounts := spec.Task.GetContainer().GetMounts()
	if !slices.ContainsFunc(mounts, func(m *api.Mount) bool { return filepath.Clean(m.Source) == name }) {
		isInMount := func(m *api.Mount) bool { return m.Source != "" && (m.Target == name || claims.Within(name, m.Source)) }
		if filepath.IsAbs(name) && !slices.ContainsFunc(mounts, isInMount) {
			return "" // it may be the target of a volume that the image declares
		}
		return "name the source of a whole mount, as it is under volumes"
	}
	for _, other := range b.stack.Services {
		svc := &api.Service{Spec: other.Spec}
		hasSay := !model.Job(other.Spec) && other.Spec.Annotations.Labels[state.BackupLabel] != state.BackupOff
		for _, m := range other.Spec.Task.GetContainer().GetMounts() {
			isSaved := claims.IsLocalVolume(m) || claims.Listed(svc, m.Source)
			if hasSay && isSaved && claims.Within(name, m.Source) && !claims.Excluded(svc, m) {
				return "service " + other.Spec.Annotations.Name + " still saves " + m.Source
			}
		}
	}
	return ""
}
