package mounts

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
)

// A manager cannot mount its own folders into a service that must run on another node. It deploys that service as a
// remote machine would.

// elsewhere returns those services, and the ones that share a folder or a local volume with them.
func (r Record) elsewhere(project Project) map[string]bool {
	shared := func(s Service) []string {
		data := slices.Clone(s.Volumes)
		for _, p := range project.Paths {
			if p.usedBy(s.Name) && (p.Writable() || r.isOtherNode(p.Folder.Node)) {
				data = append(data, "./"+p.Name)
			}
		}
		return data
	}
	found := map[string]bool{}
	var data []string
	for _, s := range project.Services {
		if r.RunsElsewhere() || r.isOtherNode(s.Node) || r.wasTakenElsewhere(s) || r.hasDataElsewhere(project, s) {
			found[s.Name] = true
			data = append(data, shared(s)...)
		}
	}
	for _, s := range claims.Sharing(project.Services, shared, data...) {
		found[s.Name] = true
	}
	return found
}

// RunsElsewhere reports whether the whole project runs, or is to run, on other nodes than this manager.
func (r Record) RunsElsewhere() bool {
	if len(r.Services) == 0 && r.Requested != "" {
		return r.isOtherNode(r.Requested)
	}
	for name := range r.Services {
		if r.pinOf(name) == r.Node {
			return false
		}
	}
	return slices.ContainsFunc(r.Machines, r.isOtherNode) && !slices.Contains(r.Machines, r.Node)
}

// isOtherNode reports whether this machine is a manager, and id is that of another node.
func (r Record) isOtherNode(id string) bool { return r.Node != "" && id != "" && id != r.Node }

// wasTakenElsewhere reports whether a move or a restore has pinned s to another node. It may have no data of its own.
func (r Record) wasTakenElsewhere(s Service) bool {
	for _, service := range r.Stored {
		if service.Service == s.Name && slices.Contains(service.Pin.GetFormerNodeIds(), r.Node) {
			return r.isOtherNode(r.pinOf(s.Name))
		}
	}
	return false
}

// hasDataElsewhere reports whether s is pinned to another node that has its data, or mounts data that only other nodes have.
func (r Record) hasDataElsewhere(project Project, s Service) bool {
	if s.Global || state.LocalDataPolicyOf(r.Services[s.Name].GetAnnotations()) == state.LocalDataMove {
		return false
	}
	pinned, sources := []string{r.pinOf(s.Name)}, slices.Clone(s.Volumes)
	for _, p := range project.Paths {
		if p.usedBy(s.Name) {
			pinned = append(pinned, p.Folder.Node)
			sources = append(sources, cmp.Or(p.Volume, p.Folder.Path))
		}
	}
	var homes []string
	for _, c := range r.Claims {
		isOwn := c.Service == s.Name
		switch {
		case !claims.StateOf(c).Places():
			continue
		case isOwn && r.isOtherNode(c.NodeId) && slices.Contains(pinned, c.NodeId):
			return true
		case slices.Contains(project.AcceptedLosses, c.Volume):
			continue
		case claims.StateOf(c) == claims.Unconfirmed: // it may name this machine by a former ID
			continue
		case slices.Contains(sources, c.Volume), isOwn && r.keepsUnnamedData(s, c):
			homes = append(homes, c.NodeId)
		}
	}
	return slices.ContainsFunc(homes, r.isOtherNode) && !slices.Contains(homes, r.Node)
}

// keepsUnnamedData reports whether the claim c of s is to one of its absolute paths or image volumes.
func (r Record) keepsUnnamedData(s Service, c *skep.VolumeClaim) bool {
	deployed := &api.Service{Spec: r.Services[s.Name]}
	return slices.Contains(s.HostPaths, c.Volume) || imagevolume.Is(s.Name, claims.MountOf(deployed, c))
}

// isNeededElsewhere reports whether p cannot be a path of this manager.
func (r Record) isNeededElsewhere(p *Path, elsewhere map[string]bool) bool {
	onOtherNode := r.isOtherNode(p.Folder.Node)
	return slices.ContainsFunc(p.Uses, func(u Use) bool {
		return elsewhere[u.Service] && (onOtherNode || !u.SmallFile) // a config reaches every node
	})
}
