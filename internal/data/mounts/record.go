package mounts

import (
	"encoding/json"
	"maps"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
)

// Record is what a swarm has of a project, as one machine sees it. The zero value is a swarm on this machine that has
// never had the project.
type Record struct {
	// Remote is set if no node has this machine's files. Otherwise Node is the ID of the node on this machine.
	Remote bool
	// SELinux is set if the machine of the deploy enforces SELinux.
	SELinux bool
	Node    string
	// SeveralMachines is set if a service could run on another machine than the one with its folders.
	SeveralMachines bool
	// NodesByName holds the IDs of the nodes by their host names. A name that several nodes have has none.
	NodesByName map[string]string
	// Nodes holds those of the swarm. OlderNodes holds those whose engine has no swarmd that knows [state.Limits].
	Nodes, OlderNodes []*api.Node
	// AwaitsUpgrade is set while a manager may not know [state.Limits].
	AwaitsUpgrade bool
	// Restricted is set if the user is no admin.
	Restricted bool
	// Requested is the ID of the node that the user wants for a new project, or "".
	Requested string
	// Machines holds the IDs of the usable nodes on which the project's single services run, or last ran.
	Machines []string
	// Stored is the result of [List].
	Stored []*skep.ServiceMounts
	// Services holds the deployed specs of the stack, by name.
	Services map[string]*api.ServiceSpec
	Claims   []*skep.VolumeClaim
	// Volumes names the volumes that the nodes report.
	Volumes []string
	// Configs holds the configs of the stack.
	Configs []*api.Config
}

// Place is what the swarm has for a path.
type Place struct {
	// Volume names the volume that stands for it.
	Volume string
	// Sent is set if its files were sent, and Config if a service has a config at one of its targets.
	Sent, Config bool
	// Folder is where a node has it. With Ambiguous, that may be another path.
	Folder    Folder
	Ambiguous bool
	// AtTargets holds the folders that its services now mount at its targets.
	AtTargets []Folder
	// Remote is set if one of its services cannot run on this machine.
	Remote bool
}

// Folder is a path on one node.
type Folder struct {
	Node, Path string
	// name is "" if it was not recorded. target is "" unless service mounts it now.
	name, service, target string
}

// Locate sets the place of each path. It returns the services that must run on another node than this manager.
func (r Record) Locate(project Project) (elsewhere map[string]bool) {
	folders := r.folders(project)
	for _, p := range project.Paths {
		for _, u := range p.Uses {
			p.Config = p.Config || HasConfigAt(r.Services[u.Service], u.Target)
			for _, f := range folders {
				if f.service == u.Service && f.target == path.Clean(u.Target) {
					p.AtTargets = append(p.AtTargets, f)
				}
			}
		}
		for _, spec := range r.Services {
			p.Sent = p.Sent || slices.Contains(SentPaths(spec.GetAnnotations().GetLabels()), p.Relative)
		}
		p.Folder, p.Ambiguous = project.folderOf(p, folders)
		p.Volume = r.volumeOf(p)
	}
	elsewhere = r.elsewhere(project)
	for _, p := range project.Paths {
		p.Remote = r.Remote || r.isNeededElsewhere(p, elsewhere)
	}
	return elsewhere
}

// folders returns the folders that pinned services mount, then those that removed services mounted last, and then the
// other claimed ones, the latest first.
func (r Record) folders(project Project) (found []Folder) {
	byService := map[string]*skep.ServiceMounts{}
	for _, service := range r.Stored {
		byService[service.Service] = service
	}
	add := func(service, node, source, target string) {
		if node != "" && path.IsAbs(source) {
			found = append(found, Folder{Node: node, Path: source, name: nameOf(byService[service], source), service: service, target: target})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Services)) {
		for _, m := range mountsOf(r.Services[name]) {
			add(name, r.pinOf(name), m.Source, m.Target)
		}
	}
	for _, service := range r.Stored {
		for _, p := range service.Paths {
			add(service.Service, p.NodeId, p.Source, "")
		}
	}
	for _, c := range slices.SortedStableFunc(slices.Values(r.Claims), claims.LatestFirst) {
		declared := slices.ContainsFunc(project.Services, func(s Service) bool { return s.Name == c.Service })
		if declared && !claims.StateOf(c).Left() {
			add(c.Service, c.NodeId, c.Volume, "")
		}
	}
	return found
}

// pinOf returns the node of a service that was deployed as part of a project, or "".
func (r Record) pinOf(service string) string {
	if !state.IsProject(r.Services[service]) {
		return ""
	}
	return pin.Node(r.Services[service].GetTask())
}

func (project Project) folderOf(p *Path, folders []Folder) (_ Folder, ambiguous bool) {
	for _, f := range p.AtTargets {
		if f.name == p.Name || keptAtTarget(p, f) {
			return f, false
		}
	}
	for _, f := range folders {
		if f.name == p.Name {
			return f, false
		}
	}
	for _, f := range folders {
		if f.name == "" && project.mayStandFor(p, f.Path) {
			return f, f.Path != p.Absolute
		}
	}
	return Folder{}, false
}

// volumeOf returns the volume that stands for p, or "". One that no service mounts counts unless it was replaced.
func (r Record) volumeOf(p *Path) string {
	if p.Requested {
		return ""
	}
	names := []string{p.PlainVolume, p.CoveredVolume}
	if i := slices.IndexFunc(names, r.mountsVolume); i >= 0 {
		return names[i]
	}
	sentInstead := p.Sent && !p.Writable()
	if sentInstead || slices.Contains(p.AtTargets, p.Folder) {
		return ""
	}
	for _, name := range names {
		if r.HasVolume(name) && !claims.UsedLater(r.Claims, p.Folder.Path, name) {
			return name
		}
	}
	return ""
}

// HasVolume reports whether the swarm may have data in a volume.
func (r Record) HasVolume(name string) bool {
	isKept := func(p *skep.ProjectPath) bool { return p.Source == name && p.NodeId != "" }
	for _, service := range r.Stored {
		if slices.ContainsFunc(service.Paths, isKept) {
			return true
		}
	}
	isClaim := func(c *skep.VolumeClaim) bool { return c.Volume == name && claims.StateOf(c) != claims.Discarded }
	return r.mountsVolume(name) || slices.Contains(r.Volumes, name) || slices.ContainsFunc(r.Claims, isClaim)
}

// mountsVolume reports whether a deployed service mounts a volume.
func (r Record) mountsVolume(name string) bool {
	for _, spec := range r.Services {
		if slices.Contains(sourcesOf(spec), name) {
			return true
		}
	}
	return false
}

// SentPaths returns the relative paths whose files a service with these labels gets as configs.
func SentPaths(labels map[string]string) (names []string) {
	_ = json.Unmarshal([]byte(labels[state.SentPathsLabel]), &names) // an absent label lists none
	return names
}

// HasConfigAt reports whether a spec, which may be nil, has a config at a path.
func HasConfigAt(spec *api.ServiceSpec, target string) bool {
	return slices.ContainsFunc(spec.GetTask().GetContainer().GetConfigs(), func(c *api.ConfigReference) bool {
		return c.GetFile().GetName() == target
	})
}
