package coverage

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// Item is one node's volume or folder, or the output of a command. Its NodeData has no snapshot.
type Item struct {
	*skep.NodeData
	// NodeID and Hostname are those in the claims. Node is that machine now, or nil if it was removed.
	NodeID, Hostname string
	Node             *api.Node
	// Claims includes those to the folders inside this one. A folder that is only read has none.
	Claims []*skep.VolumeClaim
	// Services holds the sorted names of its users.
	Services []string
	// keptBy names those of them that do not exclude it.
	keptBy []string
	// networks holds the [state.NetworkGroup] of each.
	networks []string
	// Missing says what the node reports instead of the data.
	Missing string
	// Ambiguous means that Missing is about a second copy, which may be the current one. Neither copy is lost.
	Ambiguous bool
	// Obstacle says why the data cannot be saved, and what to do.
	Obstacle string
	// undecidedBy is set with the obstacle of a folder. See [Item.UndecidedBy].
	undecidedBy string
	// leftOut says why an output, or one of the [Unsaved] mounts, needs no backup.
	leftOut string
	Policy
	// Command is set for an output.
	Command *Command
	// Output is like CoveredBy, but stays set while the service is stopped and its files are saved.
	Output *Item
}

// Exempt says why the item needs no backup, or "".
func (i *Item) Exempt() string { return cmp.Or(i.leftOut, i.Policy.Exempt()) }

// Lost reports whether the swarm cannot get at the data.
func (i *Item) Lost() bool {
	return i.NodeID != "" && (model.NodeLost(i.Node) || i.Missing != "" && !i.Ambiguous)
}

// Has reports whether c is among the claims of the item.
func (i *Item) Has(c *skep.VolumeClaim) bool {
	return slices.ContainsFunc(i.Claims, func(o *skep.VolumeClaim) bool { return claims.Same(o, c) })
}

// Replaces reports whether c records data that a slot of the item has left behind, and that no move or restore has
// brought along.
func (i *Item) Replaces(c *skep.VolumeClaim) bool {
	return claims.StateOf(c).Abandoned() && c.Volume == i.Name &&
		slices.ContainsFunc(i.Claims, func(o *skep.VolumeClaim) bool { return o.Service == c.Service && o.Slot == c.Slot })
}

// Title returns "volume NAME" or "folder PATH".
func Title(name string) string {
	switch {
	case name == StateName:
		return "the swarm's state"
	case IsOutput(name):
		return "the output of service " + strings.TrimPrefix(name, outputPrefix)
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
	for _, data := range c.index.Data(s) {
		c.addData(data)
	}
	for _, svc := range slices.SortedFunc(s.Services.All(), func(a, b *api.Service) int { return strings.Compare(a.Id, b.Id) }) {
		if !state.IsOneOff(svc.GetSpec()) {
			c.addUnclaimed(svc)
		}
	}
	slices.SortFunc(c.items, func(a, b *Item) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.NodeID, b.NodeID))
	})
	c.items = slices.DeleteFunc(c.items, c.mergeIntoParent)
	// A restore leaves an excluded folder to the operator, so it is one of the Unsaved mounts.
	c.items = slices.DeleteFunc(c.items, func(i *Item) bool { return path.IsAbs(i.Name) && len(i.keptBy) == 0 })
	for _, i := range c.items {
		slices.Sort(i.Services)
		i.Services = slices.Compact(i.Services)
		for _, name := range i.Services {
			svc, _ := s.Services.Named(name)
			i.networks = append(i.networks, cmp.Or(state.NetworkGroup(svc.GetSpec()), name))
		}
		if !model.NodeLost(i.Node) && !pair.MachineOf(s.Nodes.Get, i.Node).Paired() {
			i.Obstacle = unpairedObstacle(i.Hostname)
		}
	}
	applyPolicies(s, c.items)
	return c.items
}

func unpairedObstacle(hostname string) string {
	return fmt.Sprintf("node %s runs a Docker Engine without swarmd: "+
		"install Skep there and start 'swarmd --engine /var/run/docker.sock --join-addr MANAGER'", hostname)
}

// item returns the item for the place of a claim, which need not be stored. A new one gets the identity id.
func (c *collector) item(id string, claim *skep.VolumeClaim, n *api.Node) (_ *Item, isNew bool) {
	place := [2]string{cmp.Or(n.GetId(), claim.NodeId), claim.Volume}
	i, exists := c.byPlace[place]
	if !exists {
		data := &skep.NodeData{Id: id, Name: claim.Volume, VolumeId: claim.VolumeId}
		i = &Item{NodeData: data, NodeID: claim.NodeId, Hostname: claim.Hostname, Node: n}
		c.byPlace[place], c.items = i, append(c.items, i)
	}
	svc, _ := c.s.Services.Named(claim.Service)
	i.addUser(claim.Service, claims.Excluded(svc, claims.MountOf(svc, claim)))
	return i, !exists
}

func (i *Item) addUser(service string, excludes bool) {
	i.Services = append(i.Services, service)
	if !excludes {
		i.keptBy = append(i.keptBy, service)
	}
}

func (c *collector) addData(data *claims.Data) {
	for _, claimed := range data.Copies {
		svc, _ := c.s.Services.Named(claimed.Claim.Service)
		if claims.IsReplacedImageVolume(c.s, claimed.Claim.Volume) {
			continue
		}
		if !path.IsAbs(claimed.Claim.Volume) {
			c.addVolume(data.ID, svc, claimed)
		} else if c.neverAskedFor(data.ID, svc, claimed.Claim) {
			continue
		} else if i := c.addFolder(data.ID, svc, claimed.Claim); i != nil {
			i.Claims = append(i.Claims, claimed.Claim)
		}
	}
}

// neverAskedFor reports whether a claim is to a folder that has no backup, and that its service no longer keeps as data.
// No label is left that could list or exempt it. svc may be nil.
func (c *collector) neverAskedFor(id string, svc *api.Service, claim *skep.VolumeClaim) bool {
	tracked := claims.Mounts(svc, &api.Task{ServiceId: svc.GetId(), Slot: claim.Slot, Spec: svc.GetSpec().GetTask()})
	isData := slices.ContainsFunc(tracked, func(m claims.Mount) bool { return m.Source == claim.Source })
	return !claims.Listed(svc, claim.Volume) && !isData && Result(c.s, id).SavedAt == nil
}

// addVolume adds a claimed volume. svc may be nil.
func (c *collector) addVolume(id string, svc *api.Service, claimed claims.Copy) {
	claim := claimed.Claim
	i, isNew := c.item(id, claim, claimed.Node)
	if i.Claims = append(i.Claims, claim); !isNew {
		return
	}
	var options *api.Mount_VolumeOptions
	for _, m := range mountsOf(svc) {
		if m.GetType() == api.Mount_VOLUME && m.GetSource() == claim.Source {
			options = m.GetVolumeOptions()
		}
	}
	i.Labels = options.GetLabels()
	if claimed.State.Contradicted() {
		i.Missing = c.index.Reason(c.s, claimed)
		i.Ambiguous = claimed.State == claims.Ambiguous
	}
	switch driver := options.GetDriverConfig().GetOptions(); {
	case strings.Contains(driver["o"], "bind") && path.IsAbs(driver["device"]):
		i.Path = path.Clean(driver["device"])
	case len(driver) > 0 || c.index.Volume(claimed.NodeID(), claim.Volume).GetDefined():
		i.Obstacle = "it has driver options, so its data is elsewhere: back that up by other means, and " + howToExclude(svc, claims.MountOf(svc, claim))
	}
}

// addFolder adds the source of a bind mount. It returns nil for one that the service does not want saved.
func (c *collector) addFolder(id string, svc *api.Service, claim *skep.VolumeClaim) *Item {
	listed, mount := claims.Listed(svc, claim.Volume), claims.MountOf(svc, claim)
	if !listed && (state.BackupPathsChosen(labelsOf(svc)) || !claims.KindOf(svc, mount).IsData()) {
		return nil
	}
	n, _ := c.s.Nodes.Get(claim.NodeId) // nothing tells whether a machine that has joined again still has the folder
	place := &skep.VolumeClaim{
		Source: claim.Source, Volume: path.Clean(claim.Volume), Service: claim.Service, Slot: claim.Slot,
		NodeId: claim.NodeId, Hostname: claim.Hostname,
	}
	i, _ := c.item(id, place, n)
	i.Path = i.Name
	switch {
	case claims.Excluded(svc, mount): // it is saved only for another service, or with a folder above it
	case listed:
		i.Obstacle = ""
	case len(i.keptBy) == 1:
		i.setUndecided(svc, mount)
	}
	return i
}

// addUnclaimed adds what svc mounts without a claim of its own.
func (c *collector) addUnclaimed(svc *api.Service) {
	name := store.NameOf(svc)
	for _, m := range mountsOf(svc) {
		source := m.GetSource()
		claimed := slices.ContainsFunc(c.items, func(i *Item) bool {
			return i.Name == path.Clean(source) && slices.Contains(i.Services, name)
		})
		switch {
		case claimed:
		case m.GetType() == api.Mount_BIND && claims.Listed(svc, source) && !hasTemplate(source):
			for _, id := range c.nodesOf(svc) {
				n, _ := c.s.Nodes.Get(id)
				folder := &skep.VolumeClaim{Source: source, Volume: source, Service: name, NodeId: id, Hostname: cmp.Or(state.NodeName(n), id)}
				c.addFolder(claims.DataID(folder), svc, folder)
			}
		case !claims.IsLocalVolume(m), imagevolume.IsPerNode(source): // see Unsaved
		case model.IsGlobal(svc.GetSpec()):
			if !m.GetReadonly() {
				everywhere := &skep.VolumeClaim{Source: source, Volume: source, Service: name}
				i, _ := c.item(claims.DataID(everywhere), everywhere, nil)
				i.Obstacle = globalObstacle(svc, m)
			}
		case model.Job(svc.GetSpec()): // it follows the claims of others
			pinned := pin.Node(svc.Spec.Task)
			for _, i := range c.items {
				if i.Name == source && (pinned == "" || pinned == i.NodeID) {
					i.addUser(name, claims.Excluded(svc, m))
				}
			}
		}
	}
}

// nodesOf returns the node to which svc is pinned, or else those of its tasks.
func (c *collector) nodesOf(svc *api.Service) []string {
	if id := pin.Node(svc.GetSpec().GetTask()); id != "" {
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
		if parent := c.byPlace[[2]string{i.NodeID, dir}]; parent != nil && parent.Obstacle == "" && len(parent.keptBy) > 0 {
			outermost = parent
		}
	}
	if outermost != nil {
		outermost.Claims, outermost.Services = append(outermost.Claims, i.Claims...), append(outermost.Services, i.Services...)
		outermost.keptBy = append(outermost.keptBy, i.keptBy...)
	}
	return outermost != nil
}

// Groups divides items into those that belong together: they are on one node, and services connect them.
// So does a network that those services share by network_mode.
func Groups(items []*Item) [][]*Item {
	return groupsBy(items, func(i *Item) []string { return slices.Concat(i.Services, i.networks) })
}

// groupsBy divides items into those that are on one node, and that some of their users connect.
func groupsBy(items []*Item, users func(*Item) []string) [][]*Item {
	var groups [][]*Item
	for rest := slices.Clone(items); len(rest) > 0; {
		first := rest[0]
		usersOnNode := func(i *Item) []string {
			if i.NodeID != first.NodeID {
				return nil
			}
			return users(i)
		}
		group := append([]*Item{first}, claims.Sharing(rest[1:], usersOnNode, users(first)...)...)
		rest = slices.DeleteFunc(rest, func(i *Item) bool { return slices.Contains(group, i) })
		groups = append(groups, group)
	}
	return groups
}

func labelsOf(svc *api.Service) map[string]string { return svc.GetSpec().GetAnnotations().GetLabels() }

func mountsOf(svc *api.Service) []*api.Mount {
	return svc.GetSpec().GetTask().GetContainer().GetMounts()
}
