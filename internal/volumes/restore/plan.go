package restore

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/state/pair"
	"skep/internal/text/escape"
	"skep/internal/workload/localdata"
	"skep/model"
	"skep/store"
)

// maxClaims limits one restore, whose claims move in one transaction.
const maxClaims = 50

var (
	volumeName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]{1,199}$`)
	notInName  = regexp.MustCompile(`[^\w.-]+`)
)

// planner makes one plan.
type planner struct {
	s         *store.Snapshot
	request   *skep.PlanVolumeRestoresRequest
	items     []*coverage.Item
	claims    []*skep.VolumeClaim
	snapshots []*skep.BackupSnapshot
	plan      *skep.PlanVolumeRestoresResponse
}

// Plan answers a request, given the swarm with its current reports and the whole snapshots, oldest first.
func Plan(s *store.Snapshot, snapshots []*skep.BackupSnapshot, r *skep.PlanVolumeRestoresRequest) *skep.PlanVolumeRestoresResponse {
	p := &planner{
		s: s, request: r, items: coverage.Items(s), claims: localdata.List(s), snapshots: snapshots, plan: &skep.PlanVolumeRestoresResponse{},
	}
	if r.GetName() != "" {
		p.refuse(p.planNamed())
		return p.plan
	}
	for _, group := range coverage.Groups(p.items) {
		if err := p.ambiguous(group); err != nil {
			p.refuse(err)
		} else if slices.ContainsFunc(group, (*coverage.Item).Lost) {
			p.refuse(p.planGroup(group, nil, nil))
		}
	}
	for _, i := range p.items {
		p.refuse(p.failedOver(i))
	}
	return p.plan
}

// ambiguous returns an error if a volume of the group has two copies. Either may be later than its backups, so only a
// request by name replaces one.
func (p *planner) ambiguous(group []*coverage.Item) error {
	for _, i := range group {
		if i.Ambiguous {
			return fmt.Errorf("%s, so it is not restored: %s; to use its backup, run 'swarmctl volume restore %s'",
				i.Missing, localdata.WaysOut(p.s, i.Claims[0], skep.VolumeClaim_AMBIGUOUS), escape.Argument(i.Name))
		}
	}
	return nil
}

// failedOver returns an error if the services of an item run on it because they have lost their data. Only a request
// by name replaces data that is in use.
func (p *planner) failedOver(i *coverage.Item) error {
	series, _ := p.defaultSeries(i.Name, i)
	for _, c := range p.claims {
		if i.Lost() || !i.Replaces(c) || len(p.series(i.Name, localdata.DataID(c))) == 0 || series != nil && series[0].DataId == i.Id {
			continue
		}
		if c.Lost || model.NodeLost(localdata.NewIndex(p.s).HomeOf(p.s, c).Node) {
			return fmt.Errorf("%s has started on node %s without %s of node %s: to replace what it has now, run "+
				"'swarmctl volume restore %s'; to keep that, run '%s'", localdata.SlotName(c), i.Hostname, coverage.Title(i.Name),
				c.Hostname, escape.Argument(i.Name), localdata.ReleaseCommand(p.s, c))
		}
	}
	return nil
}

// groupOf returns the group of an item, which may be nil.
func groupOf(items []*coverage.Item, item *coverage.Item) []*coverage.Item {
	for _, group := range coverage.Groups(items) {
		if slices.Contains(group, item) {
			return group
		}
	}
	return nil
}

// undecided returns what the swarm must find out before it can tell which data is lost and where that can go, or "".
func undecided(s *store.Snapshot) string {
	ready := false
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !model.NodeLost(m.Engine) && m.Engine.GetStatus().GetState() != api.NodeStatus_READY {
			return fmt.Sprintf("node %s is neither ready nor down yet", state.NodeName(m.Engine))
		}
		ready = ready || m.Paired() && !model.NodeLost(m.Engine) && m.Engine.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE
	}
	if !ready {
		return "no Docker Engine has joined yet; swarmd needs --engine /var/run/docker.sock"
	}
	return ""
}

// unheard is like undecided for a node with backed-up data that is not down, but has not reported its volumes either.
// Its status proves nothing: that may date from before its failure, or from the backup that the swarm was restored from.
func unheard(current *store.Snapshot, snapshots []*skep.BackupSnapshot) string {
	index := localdata.NewIndex(current)
	for _, i := range coverage.Items(current) {
		saved := slices.ContainsFunc(snapshots, func(s *skep.BackupSnapshot) bool { return s.DataId == i.Id })
		if saved && i.NodeID != "" && !i.Lost() && !index.Reports(i.Node) {
			return fmt.Sprintf("node %s is not down yet and does not report its volumes; if it is up, start its swarmd, "+
				"or restore other data by name", state.NodeName(i.Node))
		}
	}
	return ""
}

func (p *planner) refuse(err error) {
	if err != nil {
		p.plan.Obstacles = append(p.plan.Obstacles, err.Error())
	}
}

func (p *planner) warn(format string, args ...any) {
	p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(format, args...))
}

func (p *planner) planNamed() (err error) {
	name := p.request.Name
	if name == coverage.StateName {
		return errors.New("the swarm's state is restored on a machine without a swarm, with 'swarmd restore RECOVERY_FILE'")
	}
	var snapshot *skep.BackupSnapshot
	if p.request.Snapshot != "" {
		if snapshot, err = p.byID(name, p.request.Snapshot); err != nil {
			return err
		}
	}
	item, err := p.itemNamed(name, snapshot)
	if err != nil {
		return err
	}
	if snapshot == nil {
		series, err := p.defaultSeries(name, item)
		if err != nil {
			return fmt.Errorf("%w; see 'swarmctl backup ls %s'", err, escape.Argument(name))
		}
		snapshot = last(series)
	}
	p.warnAbout(snapshot, item)
	group := groupOf(p.items, item)
	switch {
	case p.request.As != "":
		return p.planBeside(group, snapshot, p.request.As)
	case snapshot.Method == skep.BackupMethod_BACKUP_METHOD_OUTPUT:
		return fmt.Errorf("snapshot %.*s holds the output of a command, which cannot replace the files of %s: add --as %s "+
			"to get a volume with that output as a file", shortID, snapshot.Id, coverage.Title(name), outputName(name))
	case item != nil:
		return p.planGroup(group, item, snapshot)
	}
	to, err := p.destination(nil, false)
	if err != nil {
		return err
	}
	p.warn("no service has its data in %s now", coverage.Title(name))
	return p.add(&skep.VolumeRestore{To: endpointOf(to), Data: []*skep.NodeData{dataAt(name, snapshot)}})
}

func dataAt(name string, snapshot *skep.BackupSnapshot) *skep.NodeData {
	d := &skep.NodeData{Name: name, Snapshot: snapshot}
	if path.IsAbs(name) {
		d.Path = name
	}
	return d
}

func outputName(name string) string {
	return strings.TrimLeft(notInName.ReplaceAllString(name, "_"), "_.-") + "_output"
}

// itemNamed returns the data that a restore replaces, or nil if no service has any of that name.
func (p *planner) itemNamed(name string, snapshot *skep.BackupSnapshot) (*coverage.Item, error) {
	for _, selects := range []func(*coverage.Item) bool{
		func(*coverage.Item) bool { return true },
		func(i *coverage.Item) bool { return i.Id == snapshot.GetDataId() },
		func(i *coverage.Item) bool { return p.replaces(i, snapshot.GetDataId()) },
		(*coverage.Item).Lost,
		func(i *coverage.Item) bool { return i.Node != nil && i.Node.GetId() == p.request.To },
	} {
		found := slices.DeleteFunc(slices.Clone(p.items), func(i *coverage.Item) bool { return i.Name != name || i.NodeID == "" || !selects(i) })
		if len(found) == 1 {
			return found[0], nil
		}
	}
	if !slices.ContainsFunc(p.items, func(i *coverage.Item) bool { return i.Name == name && i.NodeID != "" }) {
		return nil, nil //nolint:nilnil // the data can be restored before its stack is deployed
	}
	return nil, fmt.Errorf("several nodes each have their own %s: choose one with --to, or one of its snapshots with --snapshot",
		coverage.Title(name))
}

func (p *planner) warnAbout(chosen *skep.BackupSnapshot, item *coverage.Item) {
	if !good(chosen) {
		p.warn("snapshot %.*s was made while the data changed, so it may be inconsistent", shortID, chosen.Id)
	}
	if item != nil && chosen.DataId != item.Id && p.request.As == "" {
		p.warn("snapshot %.*s is of other data than %s has on node %s now", shortID, chosen.Id, coverage.Title(item.Name), item.Hostname)
	}
	for _, s := range slices.Backward(p.snapshots) {
		if p.request.Snapshot == "" && s.DataId == chosen.DataId && s.Time.AsTime().After(chosen.Time.AsTime()) {
			p.warn("the later snapshot %s may be inconsistent; to use it anyway, add --snapshot %.*s", describeSnapshot(s), shortID, s.Id)
			return
		}
	}
}

// planBeside restores a snapshot under a name that nothing uses.
func (p *planner) planBeside(group []*coverage.Item, snapshot *skep.BackupSnapshot, name string) error {
	if !volumeName.MatchString(name) && (!path.IsAbs(name) || path.Clean(name) != name || name == "/") {
		return fmt.Errorf("--as is %.200q: must be the name of a volume, or the absolute path of a folder", name)
	}
	to, err := p.destination(group, true)
	if err != nil {
		return err
	}
	used := slices.ContainsFunc(p.items, func(i *coverage.Item) bool {
		return i.Name == name || localdata.Within(name, i.Path) || i.Path != "" && localdata.Within(i.Path, name)
	})
	if used || localdata.NewIndex(p.s).Volume(to.GetId(), name) != nil {
		return fmt.Errorf("%s exists already, or holds the data of a service: choose another name with --as", coverage.Title(name))
	}
	return p.add(&skep.VolumeRestore{To: endpointOf(to), Beside: true, Data: []*skep.NodeData{dataAt(name, snapshot)}})
}

// planGroup restores one item of a group from a snapshot, if they are given, and all others that its services would
// otherwise lack on the destination.
func (p *planner) planGroup(group []*coverage.Item, named *coverage.Item, snapshot *skep.BackupSnapshot) error {
	to, err := p.destination(group, false)
	if err != nil {
		return fmt.Errorf("%s: %w", coverage.Title(cmp.Or(named, group[0]).Name), err)
	}
	r := &skep.VolumeRestore{From: &skep.MoveEndpoint{NodeId: group[0].NodeID, Hostname: group[0].Hostname}, To: endpointOf(to)}
	var restored []*coverage.Item
	claims := 0
	for _, i := range group {
		d := proto.CloneOf(i.NodeData)
		switch d.Snapshot = snapshot; {
		case i == named:
		case i.Node == to && !i.Lost():
			if named != nil && i.Exempt() == "" {
				p.warn("%s stays as it is; if it must match, restore it too", coverage.Title(i.Name))
			}
			continue
		default:
			if d.Snapshot, err = p.companion(group, i, snapshot); err != nil && !i.Lost() {
				return fmt.Errorf("%s must come along to node %s, but %w", coverage.Title(i.Name), r.To.Hostname, err)
			} else if err != nil {
				p.leave(i, named != nil, err)
				continue
			}
		}
		r.Data, restored, claims = append(r.Data, d), append(restored, i), claims+len(i.Claims)
	}
	if r.Services = servicesOf(restored); len(restored) == 0 {
		return nil
	}
	slices.SortFunc(r.Data, func(a, b *skep.NodeData) int { return strings.Compare(a.Name, b.Name) })
	if claims > maxClaims {
		return fmt.Errorf("%s belongs to a group with %d claims, and at most %d can be restored together: use --as",
			coverage.Title(r.Data[0].Name), claims, maxClaims)
	}
	p.warnIfApart(r)
	return p.add(r)
}

// warnIfApart warns if the snapshots of data that belongs together are from different runs.
func (p *planner) warnIfApart(r *skep.VolumeRestore) {
	const apart = time.Hour
	var snapshots []*skep.BackupSnapshot
	for _, d := range r.Data {
		if d.Snapshot != nil {
			snapshots = append(snapshots, d.Snapshot)
		}
	}
	slices.SortFunc(snapshots, func(a, b *skep.BackupSnapshot) int { return a.Time.AsTime().Compare(b.Time.AsTime()) })
	if len(snapshots) > 0 && last(snapshots).Time.AsTime().Sub(snapshots[0].Time.AsTime()) > apart {
		p.warn("the snapshot of %s is older than that of %s, so the two may not match",
			coverage.Title(snapshots[0].Name), coverage.Title(last(snapshots).Name))
	}
}

// companion returns the snapshot of an item that goes with another one, or else its latest. It is nil for data that is
// not backed up on purpose.
func (p *planner) companion(group []*coverage.Item, i *coverage.Item, with *skep.BackupSnapshot) (*skep.BackupSnapshot, error) {
	if i.Off {
		p.warn("%s starts empty, because %s", coverage.Title(i.Name), i.Exempt())
		return nil, nil //nolint:nilnil // it has no snapshot by design
	}
	series, err := p.defaultSeries(i.Name, i)
	if err != nil {
		return nil, err
	}
	snapshot := last(series)
	if with != nil {
		snapshot = nearest(series, with.Time.AsTime())
	}
	if snapshot.Method != skep.BackupMethod_BACKUP_METHOD_OUTPUT {
		p.warnAbout(snapshot, i)
		return snapshot, nil
	}
	if with == nil && p.planBeside(group, snapshot, outputName(i.Name)) == nil {
		return nil, fmt.Errorf("its backup is the output of a command, which goes to volume %s for you to load", outputName(i.Name))
	}
	return nil, fmt.Errorf("its backup is the output of a command: get that with 'swarmctl volume restore %s --as %s'",
		escape.Argument(i.Name), outputName(i.Name))
}

// leave reports lost data that the plan does not bring back. That is an obstacle if it was asked for.
func (p *planner) leave(i *coverage.Item, others bool, why error) {
	text := fmt.Sprintf("%s of node %s is not restored: %v", coverage.Title(i.Name), i.Hostname, why)
	if len(i.Claims) > 0 {
		text += fmt.Sprintf("; to start without the data, run '%s'", localdata.ReleaseCommand(p.s, i.Claims[0]))
	}
	if others {
		p.warn("%s", text)
	} else {
		p.refuse(errors.New(text))
	}
}

func (p *planner) add(r *skep.VolumeRestore) error {
	if err := busy(p.s, r); err != nil {
		return err
	}
	p.plan.Restores = append(p.plan.Restores, r)
	return nil
}

// busy returns an error if some of the data of r is being moved or restored.
func busy(s *store.Snapshot, r *skep.VolumeRestore) error {
	for _, name := range namesOf(r) {
		if localdata.Restoring(s, name) != nil {
			return fmt.Errorf("%s is being restored already: see 'swarmctl volume restores'", coverage.Title(name))
		}
		for _, m := range collection.VolumeMoves().All(s) {
			if m.Phase != skep.VolumeMove_ENDED && slices.ContainsFunc(m.Volumes, func(v *skep.MovedVolume) bool { return v.Name == name }) {
				return fmt.Errorf("volume %s is being moved: wait for that, or run 'swarmctl volume cancel-move %[1]s'", name)
			}
		}
	}
	return nil
}
