package coverage

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// Item is one node's volume or folder. Its NodeData has no snapshot.
type Item struct {
	*skep.NodeData
	// NodeID and Hostname are those in the claims. Node is that machine now, or nil if it was removed.
	NodeID, Hostname string
	Node             *api.Node
	// Claims includes those to the folders inside this one. A folder that is only read has none.
	Claims []*skep.VolumeClaim
	// Services holds the sorted names of its users.
	Services []string
	// Missing says what the node reports instead of the data.
	Missing string
	// Ambiguous means that Missing is about a second copy, which may be the current one. Neither copy is lost.
	Ambiguous bool
	// Obstacle says why the data cannot be saved, and what to do.
	Obstacle string
	Policy
}

// Lost reports whether the swarm cannot get at the data.
func (i *Item) Lost() bool {
	return i.NodeID != "" && (model.NodeLost(i.Node) || i.Missing != "" && !i.Ambiguous)
}

// Has reports whether c is among the claims of the item.
func (i *Item) Has(c *skep.VolumeClaim) bool {
	return slices.ContainsFunc(i.Claims, func(o *skep.VolumeClaim) bool { return state.VolumeClaimID(o) == state.VolumeClaimID(c) })
}

// Replaces reports whether c records data that a slot of the item has left behind, and that no move or restore has
// brought along.
func (i *Item) Replaces(c *skep.VolumeClaim) bool {
	return claims.LeftBehind(c) && !c.Copied && !c.Restored && c.Volume == i.Name &&
		slices.ContainsFunc(i.Claims, func(o *skep.VolumeClaim) bool { return o.Service == c.Service && o.Slot == c.Slot })
}

// Title returns "volume NAME" or "folder PATH".
func Title(name string) string {
	switch {
	case name == StateName:
		return "the swarm's state"
	case path.IsAbs(name):
		return "folder " + name
	}
	return "volume " + name
}

// collector gathers the items of a snapshot.
type collector struct {
	s     *store.Snapshot
	index *claims.Index
	items []*Item
	// byPlace holds the items by the ID of their node and their name.
	byPlace map[[2]string]*Item
}

// Items returns the local data of all services, by name and hostname.
func Items(s *store.Snapshot) []*Item {
	c := &collector{s: s, index: claims.NewIndex(s), byPlace: map[[2]string]*Item{}}
	all := claims.List(s)
	// Of the claims to one volume, the first decides. One that has the data comes before one that has lost it.
	slices.SortStableFunc(all, func(a, b *skep.VolumeClaim) int { return rank(a) - rank(b) })
	for _, claim := range all {
		c.addClaim(claim)
	}
	separate(c.items, all)
	for _, svc := range slices.SortedFunc(s.Services.All(), func(a, b *api.Service) int { return strings.Compare(a.Id, b.Id) }) {
		if !state.IsOneOff(svc.GetSpec()) {
			c.addUnclaimed(svc)
		}
	}
	slices.SortFunc(c.items, func(a, b *Item) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.NodeID, b.NodeID))
	})
	c.items = slices.DeleteFunc(c.items, c.mergeIntoParent)
	for _, i := range c.items {
		slices.Sort(i.Services)
		i.Services = slices.Compact(i.Services)
		if !model.NodeLost(i.Node) && !pair.MachineOf(s.Nodes.Get, i.Node).Paired() {
			i.Obstacle = fmt.Sprintf("node %s runs a Docker Engine without swarmd: "+
				"install Skep there and start 'swarmd --engine /var/run/docker.sock --join-addr MANAGER'", i.Hostname)
		}
	}
	applyPolicies(s, c.items)
	return c.items
}

// separate gives an identity of its own to an item that only has an earlier copy of some data, or a clone of another
// item. Otherwise its snapshots would push those of the real data out, and become the default restore.
func separate(items []*Item, all []*skep.VolumeClaim) {
	taken := map[string]bool{}
	for _, i := range items {
		for _, c := range all {
			if c.DataId == i.Id && (i.Replaces(c) || i.originalOf(c)) {
				i.Id = claims.HashedDataID(i.Id, fmt.Sprint(c.Generation))
			}
		}
		if taken[i.Id] {
			i.Id = claims.HashedDataID(i.Id, i.NodeID, i.Name)
		}
		taken[i.Id] = true
	}
}

// originalOf reports whether the item is the volume in which the data of the record c was first, before a move or a restore
// took it elsewhere. The record may be that of any slot or job.
func (i *Item) originalOf(c *skep.VolumeClaim) bool {
	broughtBack := slices.ContainsFunc(i.Claims, func(o *skep.VolumeClaim) bool { return o.DataId != "" })
	return claims.LeftBehind(c) && !c.Copied && !c.Restored && c.DataId == i.VolumeId && c.VolumeId != i.VolumeId && !broughtBack
}

func rank(c *skep.VolumeClaim) int {
	switch {
	case claims.Contradicted(c.Check):
		return 2
	case c.DataId == "":
		return 1
	}
	return 0
}

// item returns the item for the place of a claim, which need not be stored.
func (c *collector) item(claim *skep.VolumeClaim, n *api.Node) (_ *Item, isNew bool) {
	place := [2]string{cmp.Or(n.GetId(), claim.NodeId), claim.Volume}
	i, exists := c.byPlace[place]
	if !exists {
		data := &skep.NodeData{Id: claims.DataID(claim), Name: claim.Volume, VolumeId: claim.VolumeId}
		i = &Item{NodeData: data, NodeID: claim.NodeId, Hostname: claim.Hostname, Node: n}
		c.byPlace[place], c.items = i, append(c.items, i)
	}
	i.Services = append(i.Services, claim.Service)
	return i, !exists
}

func (c *collector) addClaim(claim *skep.VolumeClaim) {
	svc, exists := c.s.Services.Named(claim.Service)
	home := c.index.HomeOf(c.s, claim)
	gone := home.Node == nil || claims.Contradicted(claim.Check)
	switch {
	case claims.LeftBehind(claim), claim.Check == skep.VolumeClaim_DISCARDED, !exists && gone:
	case path.IsAbs(claim.Volume):
		if exists {
			c.addFolder(svc, claim, true)
		}
	default:
		c.addVolume(svc, home)
	}
}

// addVolume adds a claimed volume. svc may be nil.
func (c *collector) addVolume(svc *api.Service, home claims.Home) {
	claim := home.Claim
	reported := c.index.Volume(home.NodeID(), claim.Volume)
	absent := !claim.Seen && reported == nil && c.index.Reports(home.Node)
	if absent && claim.State != skep.VolumeClaim_IN_USE && !claims.Contradicted(claim.Check) {
		return // no task has created it yet
	}
	i, isNew := c.item(claim, home.Node)
	if i.Claims = append(i.Claims, claim); !isNew {
		return
	}
	var options *api.Mount_VolumeOptions
	for _, m := range mountsOf(svc) {
		if m.GetType() == api.Mount_VOLUME && m.GetSource() == claim.Source {
			options = m.GetVolumeOptions()
		}
	}
	i.Labels, i.Missing = options.GetLabels(), c.index.Contradiction(c.s, home)
	i.Ambiguous = home.Check == skep.VolumeClaim_AMBIGUOUS
	switch driver := options.GetDriverConfig().GetOptions(); {
	case strings.Contains(driver["o"], "bind") && path.IsAbs(driver["device"]):
		i.Path = path.Clean(driver["device"])
	case len(driver) > 0 || reported.GetDefined():
		i.Obstacle = "it has driver options, so its data is elsewhere: back that up by other means, and " + howToExempt
	}
}

const howToExempt = "set the service label " + state.BackupLabel + "=" + state.BackupOff

// addFolder adds the source of a bind mount, unless the service lists others.
func (c *collector) addFolder(svc *api.Service, claim *skep.VolumeClaim, stored bool) {
	listed, hasList := state.BackupPaths(labelsOf(svc))
	if hasList && !slices.Contains(listed, path.Clean(claim.Volume)) {
		return
	}
	n, _ := c.s.Nodes.Get(claim.NodeId) // nothing tells whether a machine that has joined again still has the folder
	place := &skep.VolumeClaim{
		Volume: path.Clean(claim.Volume), Service: claim.Service, NodeId: claim.NodeId, Hostname: claim.Hostname, DataId: claim.DataId,
	}
	i, isNew := c.item(place, n)
	if i.Path = i.Name; stored {
		i.Claims = append(i.Claims, claim)
	}
	if hasList {
		i.Obstacle = ""
	} else if isNew {
		i.Obstacle = fmt.Sprintf("service %s does not say which of its bind mounts to save: if it is a Compose project's folder, "+
			"deploy the stack again; otherwise list the paths, or none, in the service label %s", claim.Service, state.BackupPathsLabel)
	}
}

// addUnclaimed adds what svc mounts without a claim of its own.
func (c *collector) addUnclaimed(svc *api.Service) {
	name := store.NameOf(svc)
	listed, _ := state.BackupPaths(labelsOf(svc))
	for _, m := range mountsOf(svc) {
		source := m.GetSource()
		claimed := slices.ContainsFunc(c.items, func(i *Item) bool {
			return i.Name == path.Clean(source) && slices.Contains(i.Services, name)
		})
		switch {
		case claimed:
		case m.GetType() == api.Mount_BIND && slices.Contains(listed, path.Clean(source)):
			for _, id := range c.nodesOf(svc) {
				n, _ := c.s.Nodes.Get(id)
				c.addFolder(svc, &skep.VolumeClaim{Volume: source, Service: name, NodeId: id, Hostname: cmp.Or(state.NodeName(n), id)}, false)
			}
		case !claims.IsLocalVolume(m):
		case model.IsGlobal(svc.GetSpec()):
			if !m.GetReadonly() {
				i, _ := c.item(&skep.VolumeClaim{Volume: source, Service: name}, nil)
				i.Obstacle = fmt.Sprintf("global service %s has one on every node: make the service replicated, or %s", name, howToExempt)
			}
		case model.Job(svc.GetSpec()): // it follows the claims of others
			for _, i := range c.items {
				if i.Name == source && (PinnedTo(svc) == "" || PinnedTo(svc) == i.NodeID) {
					i.Services = append(i.Services, name)
				}
			}
		}
	}
}

// nodesOf returns the node to which svc is pinned, or else those of its tasks.
func (c *collector) nodesOf(svc *api.Service) []string {
	if id := PinnedTo(svc); id != "" {
		return []string{id}
	}
	var ids []string
	for t := range c.s.TasksOf(svc.GetId()) {
		if t.GetNodeId() != "" && model.Wanted(t.GetDesiredState()) {
			ids = append(ids, t.GetNodeId())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// mergeIntoParent reports whether another folder contains i, and then makes it stand for both.
func (c *collector) mergeIntoParent(i *Item) bool {
	var outermost *Item
	for dir := i.Name; path.IsAbs(dir) && dir != "/"; {
		dir = path.Dir(dir)
		if parent := c.byPlace[[2]string{i.NodeID, dir}]; parent != nil && parent.Obstacle == "" {
			outermost = parent
		}
	}
	if outermost != nil {
		outermost.Claims, outermost.Services = append(outermost.Claims, i.Claims...), append(outermost.Services, i.Services...)
	}
	return outermost != nil
}

// PinPrefix, followed by a node's ID, is the constraint that keeps a service with the folders of its Compose project.
const PinPrefix = "node.id=="

// PinnedTo returns the ID of the only node on which svc may run, or "".
func PinnedTo(svc *api.Service) string {
	for _, constraint := range svc.GetSpec().GetTask().GetPlacement().GetConstraints() {
		if id, pins := strings.CutPrefix(constraint, PinPrefix); pins {
			return id
		}
	}
	return ""
}

// Groups divides items into those that belong together: they are on one node, and services connect them.
func Groups(items []*Item) [][]*Item {
	var groups [][]*Item
	for rest := slices.Clone(items); len(rest) > 0; {
		group := []*Item{rest[0]}
		rest = rest[1:]
		for next := 0; next < len(group); next++ {
			member := group[next]
			rest = slices.DeleteFunc(rest, func(i *Item) bool {
				joins := i.NodeID == member.NodeID && slices.ContainsFunc(i.Services, func(name string) bool {
					return slices.Contains(member.Services, name)
				})
				if joins {
					group = append(group, i)
				}
				return joins
			})
		}
		groups = append(groups, group)
	}
	return groups
}

func labelsOf(svc *api.Service) map[string]string { return svc.GetSpec().GetAnnotations().GetLabels() }

func mountsOf(svc *api.Service) []*api.Mount {
	return svc.GetSpec().GetTask().GetContainer().GetMounts()
}
