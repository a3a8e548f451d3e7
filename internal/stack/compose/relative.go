package compose

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api"
	"skep/internal/state"
)

// This file collects the relative mounts of a project, and writes what each has become into its services.

// relativeMount is a path on this machine, with what it becomes for all services that mount it. If it has neither
// bound, volume nor sent, it is a path of the node on this machine.
type relativeMount struct {
	path     string // absolute
	name     string // relative to the project's folder
	key      string // of its first use
	writable bool
	inHome   bool
	// claimed is set if a service that is not global mounts it. The swarm then remembers where its data is.
	claimed bool
	// deployed holds the bind mounts that its services have at its targets, and wasConfig is set for a config there.
	deployed  []nodePath
	wasConfig bool
	// requested is set if the user has asked to send its files.
	requested bool
	// remote is set if one of its services cannot run on this machine.
	remote bool

	// bound is where a deploy on a manager has put it.
	bound nodePath
	// volume is the key of its volume.
	volume string
	// sent is set if files become configs.
	sent   bool
	isFile bool
	files  []string
}

func (m *relativeMount) isBind() bool { return m.volume == "" && !m.sent }

func (m *relativeMount) volumeKey(prefix string) string { return prefix + folderKey(m.name) }

// planRelativeMounts fills t.relative.
func (t *translator) planRelativeMounts(services map[string]serviceTranslator) {
	var names, absolute []string
	for _, name := range sortedKeys(services) {
		s := services[name]
		names = append(names, t.serviceName(name))
		for _, v := range s.Volumes {
			if v.Type == spec.VolumeTypeBind && s.isRelative(v.Source) {
				s.addRelativeMount(v)
			} else {
				absolute = append(absolute, v.Source)
			}
		}
	}
	bound := slices.DeleteFunc(t.swarm.boundPaths(names), func(p nodePath) bool { return slices.Contains(absolute, p.path) })
	t.markRequested()
	t.markHeldElsewhere(services, bound)
	for _, path := range sortedKeys(t.relative) { // a folder comes before what is in it
		m := t.relative[path]
		if err := cmp.Or(t.chooseKind(m, bound), t.checkNesting(m)); err != nil {
			t.failf(m.key, "%w", err)
		}
	}
}

func (s serviceTranslator) addRelativeMount(v spec.ServiceVolumeConfig) {
	path := filepath.Clean(s.localPath(v.Source))
	if s.relative[path] == nil {
		name, _ := filepath.Rel(s.dir, path)
		s.relative[path] = &relativeMount{
			path: path, name: name, key: s.key + ".volumes", inHome: strings.HasPrefix(v.Source, "~"), remote: s.swarm.Remote,
		}
	}
	m, old := s.relative[path], s.swarm.Services[s.serviceName(s.Name)]
	m.writable = m.writable || !v.ReadOnly
	m.claimed = m.claimed || !strings.HasPrefix(valueOr(s.Deploy, spec.DeployConfig{}).Mode, "global")
	for _, mounted := range old.GetTask().GetContainer().GetMounts() {
		if mounted.Type == api.Mount_BIND && mounted.Target == filepath.Clean(v.Target) && PinOf(old) != "" {
			m.deployed = append(m.deployed, nodePath{PinOf(old), mounted.Source})
		}
	}
	m.wasConfig = m.wasConfig || hasConfigAt(old, v.Target)
}

// relativeMountOf returns nil unless v mounts a relative path.
func (s serviceTranslator) relativeMountOf(v spec.ServiceVolumeConfig) *relativeMount {
	if v.Type != spec.VolumeTypeBind || !s.isRelative(v.Source) {
		return nil
	}
	return s.relative[filepath.Clean(s.localPath(v.Source))]
}

// suffix returns how the path ends on any machine. It is "" for the project's folder and its parents.
func (m *relativeMount) suffix() string {
	if m.inHome {
		return "/" + filepath.Base(m.path)
	}
	return strings.TrimSuffix(filepath.Clean("/"+m.name), "/")
}

// boundAt returns where a node has m. A path belongs to the mount that shares its longest ending.
func (t *translator) boundAt(m *relativeMount, bound []nodePath) nodePath {
	for _, p := range m.deployed {
		if strings.HasSuffix(p.path, m.suffix()) {
			return p
		}
	}
	for _, p := range bound {
		matches := m.suffix() != "" && strings.HasSuffix(p.path, m.suffix())
		for _, other := range t.relative {
			matches = matches && (len(other.suffix()) <= len(m.suffix()) || !strings.HasSuffix(p.path, other.suffix()))
		}
		if matches {
			return p
		}
	}
	return nodePath{}
}

func sentPaths(labels map[string]string) (names []string) {
	_ = json.Unmarshal([]byte(labels[state.SentPathsLabel]), &names) // an absent label lists none
	return names
}

func (t *translator) wasSent(m *relativeMount) bool {
	for _, service := range t.swarm.Services {
		if slices.Contains(sentPaths(service.GetAnnotations().GetLabels()), m.name) {
			return true
		}
	}
	return false
}

// isOtherMount reports whether path is a folder that is mounted by itself, and so decides about its own files.
func (t *translator) isOtherMount(path string) bool {
	info, err := os.Stat(path)
	return t.relative[path] != nil && err == nil && info.IsDir()
}

// checkNesting refuses m if it could not share its data with a folder that contains it.
func (t *translator) checkNesting(m *relativeMount) error {
	for _, path := range sortedKeys(t.relative) {
		switch outer := t.relative[path]; {
		case outer == m || !within(m.path, path) || m.isFile && m.sent:
		case outer.isBind() != m.isBind() && (outer.writable || m.writable) && !m.isFile:
			return fmt.Errorf("%.200s is inside %.200s, but only one of them is a folder of a node, so they cannot share data; "+
				"mount the same path in both places, or %s", m.path, path, t.howToBind(outer, m))
		case m.volume != "" && outer.volume != "" && t.swarm.hasVolume(t.name+"_"+outer.volume) &&
			!t.swarm.hasVolume(t.name+"_"+m.volume) && t.existingVolume(m, t.swarm.mountsVolume) == "":
			return fmt.Errorf("%.200s would hide part of the data in the volume %s_%s; mount %.200s instead",
				m.path, t.name, outer.volume, path)
		}
	}
	return nil
}

// mountSent returns the mounts that replace v, and adds its configs.
func (s serviceTranslator) mountSent(m *relativeMount, v spec.ServiceVolumeConfig) (mounts []spec.ServiceVolumeConfig) {
	var inner []*relativeMount
	for _, path := range sortedKeys(s.relative) {
		if other := s.relative[path]; other != m && within(path, m.path) && !other.isFile && !other.isBind() {
			inner = append(inner, other)
		}
	}
	for _, part := range append([]*relativeMount{m}, inner...) {
		target := filepath.Join(v.Target, strings.TrimPrefix(part.path, m.path))
		if s.isCovered(target, v) {
			continue
		}
		for _, file := range part.files {
			if at := filepath.Join(target, strings.TrimPrefix(file, part.path)); !s.isCovered(at, v) {
				s.addFileConfig(file, at)
			}
		}
		if part.sent {
			s.markSent(part)
			s.compareWithSent(part, target)
		}
		switch {
		case part.isFile:
		case part.volume != "":
			// The engine cannot create mount points in a read-only volume.
			readOnly := v.ReadOnly && !part.sent && len(inner) == 0
			if readOnly != v.ReadOnly {
				s.note("volumes", "%.200s is writable despite :ro, because other mounts lie over its volume", target)
			}
			mounts = append(mounts, s.folderVolume(part, target, readOnly))
		default: // like a bind mount, it hides what the image has there
			s.Tmpfs = append(s.Tmpfs, target+":ro,mode=755")
		}
	}
	if len(m.files) > 0 && !v.ReadOnly {
		s.informf(s.key+".volumes", "the files sent from %.200s are read-only in the service%s", m.path, ownerAdvice(m, v))
	}
	return mounts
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
	names := slices.Compact(slices.Sorted(slices.Values(append(sentPaths(s.Deploy.Labels), m.name))))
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
	v := spec.ServiceVolumeConfig{Type: spec.VolumeTypeVolume, Source: m.volume, Target: target, ReadOnly: readOnly}
	if m.sent || readOnly { // otherwise the image supplies the owner that lets the service write
		v.Volume = &spec.ServiceVolumeVolume{NoCopy: true}
	}
	return v
}

// useBoundPath keeps the service on the node that has m, and returns the path there.
func (s serviceTranslator) useBoundPath(m *relativeMount) string {
	if s.extras.node != "" && s.extras.node != m.bound.node {
		s.failf(s.key+".volumes", "the service's folders are on different nodes; deploy on the manager that should have them")
	}
	s.extras.local, s.extras.node = true, m.bound.node
	return m.bound.path
}
