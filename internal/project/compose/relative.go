package compose

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api/skep"
	"skep/internal/data/mounts"
	"skep/internal/state"
)

// This file collects the relative mounts of a project, and writes what each has become into its services.

// relativeMount is a path on this machine, with what it becomes for all services that mount it.
type relativeMount struct {
	mounts.Path
	path   string // absolute
	key    string // of its first use
	inHome bool
	// claimed is set if a service that is not global mounts it. The swarm then remembers where its data is.
	claimed bool

	local   mounts.Local
	outcome mounts.Outcome
	// volume is the key of its volume.
	volume string
	// files become configs.
	files []string
}

func (m *relativeMount) sent() bool { return m.outcome == mounts.SentFiles }

func (m *relativeMount) isBind() bool {
	return m.outcome == mounts.LocalFolder || m.outcome == mounts.KeptFolder
}

// planRelativeMounts fills t.relative and t.elsewhere.
func (t *translator) planRelativeMounts(services map[string]serviceTranslator) {
	project := mounts.Project{AcceptedLosses: t.options.AcceptedLosses}
	for _, name := range sortedKeys(services) {
		s := services[name]
		declared := mounts.Service{Name: t.serviceName(name), Node: s.declaredNode(), Global: s.isGlobal(), Volumes: s.localVolumes()}
		for _, v := range s.Volumes {
			if v.Type == spec.VolumeTypeBind && s.isRelative(v.Source) {
				s.addRelativeMount(v)
			} else if v.Type == spec.VolumeTypeBind {
				declared.HostPaths = append(declared.HostPaths, v.Source)
			}
		}
		project.Services = append(project.Services, declared)
	}
	paths := sortedKeys(t.relative) // a folder comes before what is in it
	for _, path := range paths {
		project.Paths = append(project.Paths, &t.relative[path].Path)
	}
	t.markRequested()
	t.elsewhere = t.swarm.Locate(project)
	for _, path := range paths {
		m := t.relative[path]
		if err := t.planRelativeMount(m, services); err != nil {
			t.failf(m.key, "%w", err)
		}
	}
}

func (t *translator) planRelativeMount(m *relativeMount, services map[string]serviceTranslator) error {
	if err := t.decide(m); err != nil {
		return err
	}
	if err := t.checkNesting(m); err != nil {
		return err
	}
	return t.checkWritableFiles(m, services)
}

func (s serviceTranslator) isGlobal() bool {
	return strings.HasPrefix(valueOr(s.Deploy, spec.DeployConfig{}).Mode, "global")
}

func (s serviceTranslator) addRelativeMount(v spec.ServiceVolumeConfig) {
	path := filepath.Clean(s.localPath(v.Source))
	m := s.relative[path]
	if m == nil {
		m = &relativeMount{path: path, key: s.key + ".volumes", inHome: strings.HasPrefix(v.Source, "~")}
		m.Relative, _ = filepath.Rel(s.dir, path) // both are absolute
		m.Name, m.Absolute = m.Relative, path
		if m.inHome {
			m.Name = filepath.Clean(v.Source)
		}
		m.PlainVolume = s.name + "_" + plainVolumePrefix + folderKey(m.Relative)
		m.CoveredVolume = s.name + "_" + coveredVolumePrefix + folderKey(m.Relative)
		s.relative[path] = m
	}
	small, _ := m.isSmallFile(v)
	m.Uses = append(m.Uses, mounts.Use{Service: s.serviceName(s.Name), Target: v.Target, ReadOnly: v.ReadOnly, SmallFile: small})
	m.claimed = m.claimed || !s.isGlobal()
}

// relativeMountOf returns nil unless v mounts a relative path.
func (s serviceTranslator) relativeMountOf(v spec.ServiceVolumeConfig) *relativeMount {
	if v.Type != spec.VolumeTypeBind || !s.isRelative(v.Source) {
		return nil
	}
	return s.relative[filepath.Clean(s.localPath(v.Source))]
}

// isOtherMount reports whether path is a folder that is mounted by itself, and so decides about its own files.
func (t *translator) isOtherMount(path string) bool {
	info, err := os.Stat(path)
	return t.relative[path] != nil && err == nil && info.IsDir()
}

// checkNesting refuses m if it could not share its data with a folder that contains it.
func (t *translator) checkNesting(m *relativeMount) error {
	if m.local.IsFile && m.sent() {
		return nil
	}
	for _, outer := range t.mountsAround(m) {
		switch path := outer.path; {
		case outer.isBind() != m.isBind() && (outer.Writable() || m.Writable()) && !m.local.IsFile:
			return fmt.Errorf("%.200s is inside %.200s, but only one of them is a folder of a node, so they cannot share data; "+
				"mount the same path in both places, or %s", m.path, path, t.howToBind(outer, m))
		case m.volume != "" && outer.volume != "" && t.swarm.HasVolume(t.name+"_"+outer.volume) && m.Volume == "":
			return fmt.Errorf("%.200s would hide part of the data in the volume %s_%s; mount %.200s instead",
				m.path, t.name, outer.volume, path)
		}
	}
	return nil
}

// mountsAround returns the relative mounts that contain m, outermost first.
func (t *translator) mountsAround(m *relativeMount) (outer []*relativeMount) {
	for dir := m.path; dir != filepath.Dir(dir); {
		dir = filepath.Dir(dir)
		if t.relative[dir] != nil {
			outer = append(outer, t.relative[dir])
		}
	}
	slices.Reverse(outer)
	return outer
}

// mountSent returns the mounts that replace v, and adds its configs.
func (s serviceTranslator) mountSent(m *relativeMount, v spec.ServiceVolumeConfig) (volumes []spec.ServiceVolumeConfig) {
	var inner []*relativeMount
	for _, path := range sortedKeys(s.relative) {
		if other := s.relative[path]; other != m && within(path, m.path) && !other.local.IsFile && !other.isBind() {
			inner = append(inner, other)
		}
	}
	for _, part := range append([]*relativeMount{m}, inner...) {
		target := filepath.Join(v.Target, strings.TrimPrefix(part.path, m.path))
		if s.isCovered(target, v) {
			continue
		}
		for _, file := range part.files {
			at := filepath.Join(target, strings.TrimPrefix(file, part.path))
			if s.isCovered(at, v) {
				continue
			}
			s.addFileConfig(file, at)
			if !m.local.IsFile {
				s.noteSentFromFolder(m.path, filepath.Clean(v.Target), file)
			}
		}
		if part.sent() {
			s.markSent(part)
			s.compareWithSent(part, target)
		}
		switch {
		case part.local.IsFile:
		case part.volume != "":
			// The engine cannot create mount points in a read-only volume.
			readOnly := v.ReadOnly && !part.sent() && len(inner) == 0
			if readOnly != v.ReadOnly {
				s.note("volumes", "%.200s is writable despite :ro, because other mounts lie over its volume", target)
			}
			volumes = append(volumes, s.folderVolume(part, target, readOnly))
		default: // like a bind mount, it hides what the image has there
			s.Tmpfs = append(s.Tmpfs, target+":ro,mode=755")
		}
	}
	if len(m.files) > 0 && !v.ReadOnly {
		s.informf(s.key+".volumes", "the files sent from %.200s are read-only in the service%s", m.path, ownerAdvice(m, v))
	}
	return volumes
}

// ownerAdvice says who can write to the volume under sent files, for which the image supplies no owner. It may be "".
func ownerAdvice(m *relativeMount, v spec.ServiceVolumeConfig) string {
	info, err := os.Stat(m.path)
	if err != nil || m.volume == "" || info.Mode().Perm()&0o002 != 0 {
		return ""
	}
	return fmt.Sprintf("; %.200s starts with that folder's owner and mode, which 'swarmctl service exec --user 0' can change", v.Target)
}

// isCovered reports whether another mount, config or secret of the service hides a path below the target of v.
func (s serviceTranslator) isCovered(path string, v spec.ServiceVolumeConfig) bool {
	hides := func(target string) bool {
		return filepath.Clean(target) != filepath.Clean(v.Target) && within(target, v.Target) && within(path, target)
	}
	return slices.ContainsFunc(s.Volumes, func(o spec.ServiceVolumeConfig) bool { return hides(o.Target) }) ||
		slices.ContainsFunc(s.Configs, func(o spec.ServiceConfigObjConfig) bool { return hides(o.Target) }) ||
		slices.ContainsFunc(s.Secrets, func(o spec.ServiceSecretConfig) bool { return hides(o.Target) })
}

func (s serviceTranslator) markSent(m *relativeMount) {
	names := slices.Compact(slices.Sorted(slices.Values(append(mounts.SentPaths(s.Deploy.Labels), m.Relative))))
	text, _ := json.Marshal(names) // strings always encode
	s.Deploy.Labels[state.SentPathsLabel] = string(text)
}

func (s serviceTranslator) folderVolume(m *relativeMount, target string, readOnly bool) spec.ServiceVolumeConfig {
	if s.project.Volumes == nil {
		s.project.Volumes = spec.Volumes{}
	}
	s.project.Volumes[m.volume] = spec.VolumeConfig{Name: s.name + "_" + m.volume}
	s.useVolume(m.volume)
	s.addLayout(m)
	s.recordPath(m, s.name+"_"+m.volume)
	v := spec.ServiceVolumeConfig{Type: spec.VolumeTypeVolume, Source: m.volume, Target: target, ReadOnly: readOnly}
	if m.sent() || readOnly { // otherwise the image supplies the owner that lets the service write
		v.Volume = &spec.ServiceVolumeVolume{NoCopy: true}
	}
	return v
}

// recordPath tells the leader which source stands for m.
func (s serviceTranslator) recordPath(m *relativeMount, source string) {
	s.extras.paths = append(s.extras.paths, &skep.ProjectPath{Name: m.Name, Source: source})
}
