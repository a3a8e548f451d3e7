package takeover

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/control/rotator"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

type phase = skep.TakeoverStatusResponse_Phase

const (
	none      = skep.TakeoverStatusResponse_NONE
	trial     = skep.TakeoverStatusResponse_TRIAL
	finishing = skep.TakeoverStatusResponse_FINISHING
	finished  = skep.TakeoverStatusResponse_FINISHED
	reverting = skep.TakeoverStatusResponse_REVERTING
)

const (
	// recordID is the ID, name and kind of the resource whose labels hold the record. Docker's
	// managers replicate resources and never modify them.
	recordID = "skep.takeover"
	// reconnectGrace is how long nodes are not marked down after a step. An engine whose
	// manager stops can take much longer than three heartbeats to reconnect.
	reconnectGrace = 2 * time.Minute
)

// record is the replicated progress of a takeover.
type record struct {
	phase phase
	// stale lists the tasks that still mount the previous manager's Docker socket.
	stale []string
	// demoting is set while the Docker managers are being demoted. It holds their hosts.
	demoting map[string]host
	// graceUntil is when the leader resumes marking nodes down.
	graceUntil time.Time
}

func recordOf(s *store.Snapshot) record {
	e, _ := s.Resources.Get(recordID)
	labels := e.GetAnnotations().GetLabels()
	until, _ := time.Parse(time.RFC3339, labels["grace-until"]) // zero without a record
	demoting := map[string]host{}
	for key, swarmd := range labels {
		if id, ok := strings.CutSuffix(key, ".swarmd"); ok {
			demoting[id] = host{swarmd: swarmd, redirect: pair.Redirect{From: labels[id+".from"], To: labels[id+".to"], SocketID: labels[id+".socket"]}}
		}
	}
	return record{
		phase: phase(skep.TakeoverStatusResponse_Phase_value[labels["phase"]]),
		stale: strings.Fields(labels["stale-tasks"]), graceUntil: until, demoting: demoting,
	}
}

func (r record) write(tx *store.Tx) error {
	old, exists := tx.Resources.Get(recordID)
	e := &api.Resource{Id: recordID, Kind: recordID, Meta: old.GetMeta(), Annotations: &api.Annotations{Name: recordID, Labels: map[string]string{
		"phase": r.phase.String(), "stale-tasks": strings.Join(r.stale, " "), "grace-until": r.graceUntil.UTC().Format(time.RFC3339),
	}}}
	for id, h := range r.demoting {
		maps.Copy(e.Annotations.Labels, map[string]string{
			id + ".swarmd": h.swarmd, id + ".from": h.redirect.From, id + ".to": h.redirect.To, id + ".socket": h.redirect.SocketID,
		})
	}
	if exists {
		return tx.Update(e)
	}
	return tx.Create(e)
}

// enter records a phase and additional stale tasks, and starts the grace period.
func enter(tx *store.Tx, p phase, stale ...*api.Task) error {
	r := recordOf(tx.Snapshot)
	r.phase, r.demoting, r.graceUntil = p, nil, tx.Now().Add(reconnectGrace)
	for _, t := range stale {
		r.stale = append(r.stale, t.GetId())
	}
	return r.write(tx)
}

// phaseOf reconciles the recorded phase with the nodes' roles, which an operator can also
// change by hand.
func phaseOf(s *store.Snapshot) phase {
	switch r, mixed := recordOf(s), Mixed(s); {
	case mixed && (r.phase == finishing || r.phase == reverting):
		return r.phase
	case mixed:
		return trial
	case r.phase == none:
		return none
	case len(r.stale) > 0:
		return finishing
	}
	return finished
}

// InGracePeriod reports whether nodes may be disconnected because of a recent step.
func InGracePeriod(s *store.Snapshot, now time.Time) bool { return now.Before(recordOf(s).graceUntil) }

// IsDockerManager reports whether o is a Docker Engine with the manager role.
func IsDockerManager(o store.Object) bool {
	n, _ := o.(*api.Node)
	return n.GetRole() == api.NodeRole_MANAGER && model.BuildsOverlays(n) && !model.RunsSwarmd(n)
}

// Mixed reports whether the swarm has Docker managers.
func Mixed(s *store.Snapshot) bool { return len(dockerManagers(s)) > 0 }

func dockerManagers(s *store.Snapshot) []*api.Node {
	return nodesWhere(s, func(n *api.Node) bool { return IsDockerManager(n) })
}

// nodesWhere returns the matching nodes, sorted by name.
func nodesWhere(s *store.Snapshot, match func(*api.Node) bool) []*api.Node {
	var nodes []*api.Node
	for n := range s.Nodes.All() {
		if match(n) {
			nodes = append(nodes, n)
		}
	}
	slices.SortFunc(nodes, func(a, b *api.Node) int { return strings.Compare(nameOf(a), nameOf(b)) })
	return nodes
}

func nameOf(n *api.Node) string { return cmp.Or(n.GetDescription().GetHostname(), n.GetId()) }

func namesOf(nodes []*api.Node) string {
	var names []string
	for _, n := range nodes {
		names = append(names, nameOf(n))
	}
	return strings.Join(names, ", ")
}

func isReady(n *api.Node) bool { return n.GetStatus().GetState() == api.NodeStatus_READY }
func isDown(n *api.Node) bool  { return n.GetStatus().GetState() == api.NodeStatus_DOWN }

// PrepareLeader must precede a Skep leader's other writes to a mixed group. It registers
// the kinds of Skep's own resources: Docker's managers silently drop any log entry that
// writes a resource of an unregistered kind.
func PrepareLeader(ctx context.Context, s *store.Store) error {
	if !Mixed(s.Read()) {
		return nil
	}
	return s.Update(ctx, func(tx *store.Tx) error {
		if _, done := tx.Extensions.Get(recordID); done {
			return nil
		}
		for _, kind := range []string{recordID, rotator.KeysKind} {
			if err := tx.Create(&api.Extension{Id: kind, Annotations: &api.Annotations{Name: kind}}); err != nil {
				return err
			}
		}
		return record{phase: trial}.write(tx)
	})
}
