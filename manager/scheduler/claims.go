package scheduler

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/data/hostname"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// dataKey is a unit of work that concerns local data.
type dataKey struct {
	op   dataOp
	id   string
	slot uint64
}

// dataOp selects the work of a dataKey. Higher values are planned first: claims are up to date when
// tasks are steered by them, and those tasks get the room on their nodes before any others.
type dataOp uint8

const (
	noDataOp     dataOp = iota
	steerAll            // reconsider every parked task
	steerHome           // reconsider the tasks that are parked at the node id
	steerTask           // consider the pending task id
	sightTask           // ask for the report that shows the volumes that the task id has created
	stopOnNode          // ask for the report that shows that a container on the node id has stopped
	claimTask           // update the claims of the slot of the task id
	seedTask            // claim what the task id had before the swarm recorded claims
	claimNode           // update the claims of the tasks on the node id
	claimService        // update the claims of the service id
	claimSlot           // update the claims of one of its slots
	dropNeedless        // delete the claims to system paths
	settleImages        // delete the records of restored images whose services run
	keepMachine         // record the machine on which the service id runs
	ranOnMachine        // record the machine of the task id, which has ended
	keepNames           // record the host names that the replicas of the service id have
)

func byDataOp(a, b key) int { return cmp.Compare(b.data.op, a.data.op) }

func slotKey(t *api.Task) key { return key{data: dataKey{claimSlot, t.GetServiceId(), t.GetSlot()}} }

// dataKeys marks the claims and the parked tasks that a change affects. The view does so for changes
// in the load of a node.
func (s *scheduler) dataKeys(c store.Change, dirty func(key)) {
	switch c.Kind {
	case store.KindTask:
		prev, _ := c.Old.(*api.Task)
		cur, _ := c.New.(*api.Task)
		unchanged := holds(prev) == holds(cur) && active(prev) == active(cur) && leaving(prev) == leaving(cur)
		if t := cmp.Or(cur, prev); claims.MayHaveLocalData(t.GetSpec()) && !unchanged {
			dirty(slotKey(t))
		}
		if prepared(cur) && !prepared(prev) && claims.MayHaveLocalData(cur.GetSpec()) {
			dirty(key{data: dataKey{op: sightTask, id: cur.GetId()}})
		}
		if containerStopped(prev, cur) && claims.MayHaveLocalData(prev.GetSpec()) {
			dirty(key{data: dataKey{op: stopOnNode, id: prev.GetNodeId()}})
		}
		// Room on one node can end the wait for a container on another: the task no longer goes just anywhere.
		mayFreeRoom := holds(prev) && !unchanged
		if !mayFreeRoom {
			return
		}
	case store.KindNode:
		prev, _ := c.Old.(*api.Node)
		cur, _ := c.New.(*api.Node)
		if model.NodeLost(prev) && !model.NodeLost(cur) { // its tasks claimed nothing while it was lost
			dirty(key{data: dataKey{op: claimNode, id: c.ID()}})
		}
	case store.KindResource: // a task may turn out to run with another volume than its claim names
		cur, _ := c.New.(*api.Resource)
		inventory, _ := state.InventoryOf(cur)
		for _, v := range inventory.GetReport().GetVolumes() {
			for _, id := range v.TaskIds {
				dirty(key{data: dataKey{op: claimTask, id: id}})
			}
		}
	case store.KindService:
		prev, _ := c.Old.(*api.Service)
		cur, _ := c.New.(*api.Service)
		gainsPolicy := policyOf(prev) == "" && policyOf(cur) != ""
		if prev != nil && (gainsPolicy || listedPaths(prev) != listedPaths(cur)) { // more bind mounts may count from now on
			dirty(key{data: dataKey{op: claimService, id: c.ID()}})
		}
		if prev == nil && claims.MayHaveLocalData(cur.GetSpec().GetTask()) || listedPaths(prev) != listedPaths(cur) {
			dirty(key{data: dataKey{op: dropNeedless}})
		}
	}
	if len(s.parked) > 0 {
		dirty(key{data: dataKey{op: steerAll}})
	}
}

// prepared reports whether the engine has created the volumes of t, unless that failed.
func prepared(t *api.Task) bool { return t.GetStatus().GetState() >= api.TaskState_READY }

func policyOf(svc *api.Service) state.LocalDataPolicy {
	return state.LocalDataPolicyOf(svc.GetSpec().GetAnnotations())
}

func listedPaths(svc *api.Service) string {
	return svc.GetSpec().GetAnnotations().GetLabels()[state.BackupPathsLabel]
}

// unclaimedKeys marks the slots whose claims or host names are missing or wrong, as after an upgrade or a takeover.
func (s *scheduler) unclaimedKeys(snap *store.Snapshot, dirty func(key)) {
	for t := range snap.Tasks.All() {
		if !holds(t) || !claims.MayHaveLocalData(t.GetSpec()) {
			continue
		}
		if len(s.claims.SlotChanged(snap, t.GetServiceId(), t.GetSlot(), s.now).Claims()) > 0 {
			dirty(slotKey(t))
		}
	}
	if _, found := s.claims.Needless(snap); found {
		dirty(key{data: dataKey{op: dropNeedless}})
	}
	for svc := range snap.Services.All() {
		if len(hostname.Unrecorded(snap, svc)) > 0 {
			dirty(key{data: dataKey{op: keepNames, id: svc.GetId()}})
		}
	}
	for _, t := range claims.LastRuns(snap) {
		dirty(key{data: dataKey{op: seedTask, id: t.GetId()}})
	}
}

func (p *planner) planData(k key) {
	switch d := k.data; d.op {
	case dropNeedless:
		if writes, found := p.claims.Needless(p.s); found {
			writes.Plan(p.s, p.out)
			p.out.Again(k)
		}
	case settleImages:
		p.settleImages()
	case keepNames:
		svc, _ := p.s.Services.Get(d.id)
		if names := hostname.Unrecorded(p.s, svc); len(names) > 0 {
			hostname.Record(p.s, names[0], p.out)
			p.out.Again(k)
		}
	case keepMachine:
		svc, _ := p.s.Services.Get(d.id)
		placement.New(p.s, &p.claims).Correct(svc, p.out)
	case ranOnMachine:
		t, _ := p.s.Tasks.Get(d.id)
		placement.New(p.s, &p.claims).Ran(t, p.out)
	case claimSlot:
		p.claims.SlotChanged(p.s, d.id, d.slot, p.env.Now).Plan(p.s, p.out)
	case claimTask:
		if t, exists := p.s.Tasks.Get(d.id); exists {
			p.planData(slotKey(t))
		}
	case sightTask:
		if t, exists := p.s.Tasks.Get(d.id); exists && p.claims.Unseen(p.s, t) {
			p.requestReport(t.GetNodeId())
		}
	case stopOnNode:
		p.confirmStop(d.id)
	case seedTask:
		t, _ := p.s.Tasks.Get(d.id)
		p.claims.Seeds(p.s, t, p.env.Now).Plan(p.s, p.out)
	case claimNode:
		for t := range p.s.TasksOn(d.id) {
			if holds(t) && claims.MayHaveLocalData(t.GetSpec()) {
				p.out.Again(slotKey(t))
			}
		}
	case claimService:
		for t := range p.s.TasksOf(d.id) {
			if holds(t) {
				p.out.Again(slotKey(t))
			}
		}
	case steerTask:
		p.steer(d.id)
	case steerHome:
		p.steerParked(k)
	case steerAll:
		p.wakeParked()
	}
}

// claim records the local data of t in the transaction that assigns it.
func (p *planner) claim(t *api.Task) {
	if claims.MayHaveLocalData(t.GetSpec()) {
		p.claims.Placed(p.s, t, p.env.Now).Plan(p.s, p.out)
	}
}

// sortDataFirst moves the keys that concern local data to the front.
func sortDataFirst(keys []key) {
	if slices.ContainsFunc(keys, func(k key) bool { return k.data.op != noDataOp }) {
		slices.SortStableFunc(keys, byDataOp)
	}
}
