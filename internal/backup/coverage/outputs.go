package coverage

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

const (
	// outputPrefix, followed by the name of a service, is the name of its command's output. No volume can have it.
	outputPrefix = "output:"
	// outputSuffix ends the identity of every output.
	outputSuffix = "-output"
)

// Command makes an item the output of a service's backup command.
type Command struct {
	Argv    []string
	Service *api.Service
	// Slots holds the replicas that may run it. It is empty for a service without local data.
	Slots []uint64
	// Source is the volume or folder from which the output takes its identity, or nil. A replica that starts with other
	// data thus has another output, which pushes out none of the earlier snapshots.
	Source *Item
	// Covers holds the volumes that only Service uses, and that are therefore not saved. Source is the first.
	Covers []*Item
}

// OutputID returns the identity of the output that covers the data with an identity.
func OutputID(dataID string) string { return dataID + outputSuffix }

// IsOutput reports whether a name is that of a command's output.
func IsOutput(name string) bool { return strings.HasPrefix(name, outputPrefix) }

// All returns the [Items], and then the outputs of the backup commands.
func All(s *store.Snapshot) []*Item {
	items := Items(s)
	return append(items, outputsOf(s, items)...)
}

// SelectedBy reports whether a request to save a name includes i.
func (i *Item) SelectedBy(name string) bool {
	return i.Name == name || i.Command != nil && slices.ContainsFunc(i.Command.Covers, func(o *Item) bool { return o.Name == name })
}

// Reads returns the names of the volumes and folders whose contents a snapshot of i depends on.
func (i *Item) Reads() []string {
	if i.Command == nil {
		return []string{i.Name}
	}
	var names []string
	for _, covered := range i.Command.Covers {
		names = append(names, covered.Name)
	}
	if len(names) == 0 && i.Command.Source != nil {
		return []string{i.Command.Source.Name}
	}
	return names
}

// RunningTasks returns the tasks on the node of an output in which its command could run, by slot.
func (i *Item) RunningTasks(s *store.Snapshot) []*api.Task {
	return slices.DeleteFunc(wantedTasks(s, i.Command.Service), func(t *api.Task) bool {
		inSlot := len(i.Command.Slots) == 0 || slices.Contains(i.Command.Slots, t.GetSlot())
		return !inSlot || t.GetNodeId() != i.Node.GetId() || t.GetStatus().GetState() != api.TaskState_RUNNING
	})
}

func wantedTasks(s *store.Snapshot, svc *api.Service) []*api.Task {
	tasks := slices.DeleteFunc(slices.Collect(s.TasksOf(svc.GetId())), func(t *api.Task) bool {
		return t.GetNodeId() == "" || !model.Wanted(t.GetDesiredState())
	})
	slices.SortFunc(tasks, func(a, b *api.Task) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), strings.Compare(a.Id, b.Id)) })
	return tasks
}

// markCovered exempts the items that an output covers.
func markCovered(s *store.Snapshot, items []*Item) {
	for _, output := range outputsOf(s, items) {
		for _, i := range output.Command.Covers {
			i.Output = output
			if whySavedAsFiles(s, output.Command.Service) == "" {
				i.Policy = Policy{CoveredBy: output}
			}
		}
	}
}

// whySavedAsFiles says why the volumes of a service are saved in place of its command's output, or returns "".
func whySavedAsFiles(s *store.Snapshot, svc *api.Service) string {
	if state.StackStopped(svc.GetSpec()) {
		return "its service is stopped"
	}
	if slices.Contains(RunningUpdateBackup(Plan(s)).GetSavedAsFiles(), store.NameOf(svc)) {
		return "its service is down, and a deploy waits for this run"
	}
	return ""
}

// CanBeSavedAsFiles reports whether volumes or folders can take the place of the output i. They cannot if the output is the
// only backup of its data, such as an anonymous or excluded volume.
func (i *Item) CanBeSavedAsFiles(s *store.Snapshot) bool {
	name := store.NameOf(i.Command.Service)
	isOnlyInOutput := func(o *Item) bool { return o.CoveredBy != nil && slices.Contains(o.Services, name) }
	if slices.ContainsFunc(Unsaved(s), isOnlyInOutput) {
		return false
	}
	files := i.Command.Covers
	if len(files) == 0 {
		files = Items(s)
	}
	return slices.ContainsFunc(files, func(o *Item) bool {
		return slices.Contains(o.keptBy, name) && o.Obstacle == "" && !policyOf(s, o).Off
	})
}

// LastSaved returns the result with the latest good backup of an item. A volume and its output count for each other.
func LastSaved(s *store.Snapshot, i *Item) *skep.DataBackup {
	other := cmp.Or(i.Output, i)
	if i.Command != nil && len(i.Command.Covers) > 0 {
		other = i.Command.Source
	}
	return slices.MaxFunc([]*skep.DataBackup{Result(s, i.Id), Result(s, other.Id)}, BySavedAt)
}

// BySavedAt orders results by their latest good backups.
func BySavedAt(a, b *skep.DataBackup) int { return a.SavedAt.AsTime().Compare(b.SavedAt.AsTime()) }

func outputsOf(s *store.Snapshot, items []*Item) []*Item {
	var outputs []*Item
	for svc := range s.Services.All() {
		argv := state.BackupCommand(labelsOf(svc))
		if argv == nil || labelsOf(svc)[state.BackupLabel] == state.BackupOff || model.Job(svc.GetSpec()) {
			continue
		}
		found := outputsOfReplicas(s, svc, items)
		if len(found) == 0 {
			found = outputWithoutData(s, svc)
		}
		for _, output := range found {
			output.Command.Argv, output.Command.Service = argv, svc
			output.Name, output.Services = outputPrefix+store.NameOf(svc), []string{store.NameOf(svc)}
			if reason := whySavedAsFiles(s, svc); reason != "" {
				output.leftOut = reason + ", so its volumes are saved instead; earlier outputs are kept"
			}
		}
		outputs = append(outputs, found...)
	}
	slices.SortFunc(outputs, func(a, b *Item) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.Id, b.Id))
	})
	return outputs
}

// outputsOfReplicas returns an output for each replica with local data. Replicas with the same data share one.
func outputsOfReplicas(s *store.Snapshot, svc *api.Service, items []*Item) []*Item {
	name := store.NameOf(svc)
	bySlot := map[uint64][]*Item{}
	for _, i := range items {
		for _, c := range i.Claims {
			if c.Service == name && c.Slot != 0 && i.Obstacle == "" && !slices.Contains(bySlot[c.Slot], i) {
				bySlot[c.Slot] = append(bySlot[c.Slot], i)
			}
		}
	}
	var outputs []*Item
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		claimed := bySlot[slot]
		own := slices.DeleteFunc(slices.Clone(claimed), func(i *Item) bool {
			isFolder := path.IsAbs(i.Name) // a label has asked for its files
			return isFolder || len(usersOf(s, i)) > 1
		})
		source, id := claimed[0], derivedID(claimed[0].Id, name)
		if len(own) > 0 {
			source, id = own[0], OutputID(own[0].Id)
		}
		at := slices.IndexFunc(outputs, func(o *Item) bool { return o.Id == id })
		if at < 0 {
			at = len(outputs)
			outputs = append(outputs, &Item{
				NodeData: &skep.NodeData{Id: id}, NodeID: source.NodeID, Hostname: source.Hostname, Node: source.Node,
				Claims: source.Claims, Missing: source.Missing, Command: &Command{Source: source},
			})
		}
		outputs[at].addReplica(slot, own)
	}
	return outputs
}

// addReplica has an output cover the data of a slot. It is missing as soon as any of that is.
func (i *Item) addReplica(slot uint64, own []*Item) {
	i.Command.Slots = append(i.Command.Slots, slot)
	for _, covered := range own {
		if !slices.Contains(i.Command.Covers, covered) {
			i.Command.Covers = append(i.Command.Covers, covered)
			i.Missing = cmp.Or(i.Missing, covered.Missing)
		}
	}
}

// outputWithoutData returns the only output of a service without local data, unless the service has no task.
func outputWithoutData(s *store.Snapshot, svc *api.Service) []*Item {
	var chosen *Item
	for _, t := range wantedTasks(s, svc) {
		n, _ := s.Nodes.Get(t.GetNodeId())
		output := &Item{
			NodeData: &skep.NodeData{Id: derivedID(StateID(s), store.NameOf(svc))},
			NodeID:   t.GetNodeId(), Hostname: cmp.Or(state.NodeName(n), t.GetNodeId()), Node: n, Command: &Command{},
		}
		paired := pair.MachineOf(s.Nodes.Get, n).Paired()
		if paired && !model.NodeLost(n) && t.GetStatus().GetState() == api.TaskState_RUNNING {
			return []*Item{output}
		}
		if !paired && !model.NodeLost(n) {
			output.Obstacle = unpairedObstacle(output.Hostname)
		}
		chosen = cmp.Or(chosen, output)
	}
	if chosen == nil {
		return nil
	}
	return []*Item{chosen}
}

// derivedID returns the identity of an output that covers nothing.
func derivedID(of, service string) string {
	sum := sha256.Sum256([]byte(of + " " + service))
	return OutputID(fmt.Sprintf("%x", sum[:12]))
}

// WithAliases returns the snapshots, and each one of an output that covers some data in both of its forms: under the
// output, and under that data, as release 0.4.0 stored it. Either name then finds it, and the rules that tell one piece
// of data from another apply to outputs too.
func WithAliases(s *store.Snapshot, snapshots []*skep.BackupSnapshot) []*skep.BackupSnapshot {
	names := namesByID(s)
	var all []*skep.BackupSnapshot
	for _, snapshot := range snapshots {
		if snapshot.Method != skep.BackupMethod_BACKUP_METHOD_OUTPUT {
			all = append(all, snapshot)
			continue
		}
		dataID := strings.TrimSuffix(snapshot.DataId, outputSuffix)
		for _, id := range []string{dataID, OutputID(dataID)} {
			alias := proto.CloneOf(snapshot)
			alias.DataId, alias.Name = id, names[id]
			if id == snapshot.DataId {
				alias.Name = cmp.Or(alias.Name, snapshot.Name)
			}
			if alias.Name != "" {
				all = append(all, alias)
			}
		}
	}
	return all
}

// namesByID returns the names of the data that the swarm has or has left behind, and of the outputs.
func namesByID(s *store.Snapshot) map[string]string {
	names := map[string]string{}
	for _, c := range claims.List(s) {
		names[claims.DataID(c)] = path.Clean(c.Volume)
	}
	for _, i := range All(s) {
		names[i.Id] = i.Name
	}
	return names
}

var notInVolumeName = regexp.MustCompile(`[^\w.-]+`)

// OutputVolume returns the name that is suggested for a volume with the output that was saved under a name.
func OutputVolume(name string) string {
	return strings.TrimLeft(notInVolumeName.ReplaceAllString(strings.TrimPrefix(name, outputPrefix), "_"), "_.-") + "_output"
}

// FetchCommand returns the command that puts the output which was saved under a name into a new volume.
func FetchCommand(name string) string {
	return fmt.Sprintf("swarmctl volume restore %s --as %s", escape.Argument(name), OutputVolume(name))
}

// Loadable reports whether an output covers i, which may be nil, and its service has a command that loads it.
func (i *Item) Loadable() bool {
	return i != nil && i.Output != nil && state.LoadCommand(labelsOf(i.Output.Command.Service)) != nil
}

// NeedsLoadCommand reports whether the last backup of i is a dump that no command loads.
func (i *Item) NeedsLoadCommand(s *store.Snapshot) bool {
	return i.Output != nil && LastSaved(s, i).Id == i.Output.Id && !i.Loadable()
}
