package healthreport

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/health/problem"
	"skep/internal/project/placement"
	"skep/internal/service/fit"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
)

// maxForecastMachines is the largest swarm that gets a forecast, which has a line for each machine.
const maxForecastMachines = 20

// forecast predicts from the store what the loss of a machine would stop.
type forecast struct {
	*check
	// running holds the running tasks of each service.
	running map[*api.Service][]*api.Task
	// confined holds, by machine ID, the services that run only there, ordered by name.
	confined map[string][]*api.Service
	// data includes the folders that backups leave out.
	data    []*coverage.Item
	sites   []site.Service
	proxies []site.Proxy
	finder  *redact.Finder
	index   *claims.Index
}

// checkLosses adds a line for each machine, and the note about replicas that share one.
func (h *check) checkLosses() {
	if !h.PredictsLosses || len(h.machines) < 2 || len(h.machines) > maxForecastMachines {
		return
	}
	f := h.newForecast()
	for _, m := range h.machines {
		if id := m.Engine.GetId(); !isDown(m.Engine) {
			h.response.Losses = append(h.response.Losses, &skep.MachineLoss{NodeId: id, Hostname: state.NodeName(m.Engine), Summary: f.summary(id)})
			f.checkSpread(id)
		}
	}
}

func (h *check) newForecast() *forecast {
	s := h.Snapshot
	unsaved := slices.DeleteFunc(coverage.Unsaved(s), func(i *coverage.Item) bool {
		return !path.IsAbs(i.Name) || !claims.KindOf(nil, claims.Bind(i.Name)).IsData()
	})
	f := &forecast{
		check: h, running: map[*api.Service][]*api.Task{}, confined: map[string][]*api.Service{},
		data: append(coverage.Items(s), unsaved...), index: claims.NewIndex(s),
		sites: site.Services(s), proxies: site.Proxies(s), finder: redact.NewFinder(s),
	}
	byName := func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) }
	for _, svc := range slices.SortedFunc(s.Services.All(), byName) {
		var machines []string
		for t := range s.TasksOf(svc.GetId()) {
			n, _ := s.Nodes.Get(t.GetNodeId())
			if t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.GetDesiredState()) && !model.NodeLost(n) {
				f.running[svc] = append(f.running[svc], t)
				machines = append(machines, pair.ID(n))
			}
		}
		if len(slices.Compact(machines)) == 1 && !model.Job(svc.GetSpec()) {
			f.confined[machines[0]] = append(f.confined[machines[0]], svc)
		}
	}
	return f
}

// summary describes the loss of one machine. Services with the same outcome are named together.
func (f *forecast) summary(id string) string {
	isVoter := func(m *manager) bool { return m.NodeId == id && !m.Learner && m.reachable() }
	losesQuorum := f.response.CanLose == 0 && slices.ContainsFunc(f.managers, isVoter)
	var outcomes []string
	names, arriving := map[string][]string{}, map[string][]*api.Task{}
	for _, svc := range f.confined[id] {
		outcome := f.outcome(svc, id, losesQuorum, arriving)
		if names[outcome] == nil {
			outcomes = append(outcomes, outcome)
		}
		names[outcome] = append(names[outcome], store.NameOf(svc))
	}
	parts := f.siteOutcomes(id)
	for _, outcome := range outcomes {
		parts = append(parts, someNames(names[outcome])+" would "+outcome)
	}
	if len(outcomes) == 0 {
		parts = append(parts, "no service would stop")
	}
	if losesQuorum {
		parts = append(parts, "the swarm would have no leader to replace tasks")
	}
	return strings.Join(parts, "; ")
}

// outcome says what becomes of a service that runs only on the lost machine.
func (f *forecast) outcome(svc *api.Service, lost string, losesQuorum bool, arriving map[string][]*api.Task) string {
	next, restart := transfer.NextTask(svc, 1), svc.GetSpec().GetTask().GetRestart()
	isHeld := slices.ContainsFunc(f.index.Homes(f.Snapshot, f.running[svc][0]), func(h claims.Home) bool { return h.Held })
	backup := f.backupOf(svc, lost)
	switch {
	case losesQuorum, isHeld, model.IsGlobal(svc.GetSpec()):
		return "stay down" + backup
	case placement.New(f.Snapshot, f.index).TieOf(svc).Waits:
		return "stay down" + backup
	case restart != nil && restart.GetCondition() == api.RestartPolicy_NONE:
		return "stay down, because the restart condition is none" + backup
	case !f.reserve(next, lost, arriving):
		return "stay down, because no other machine fits" + backup
	case backup != "":
		return "return without the data" + backup
	case len(fit.NeedsOf(next.Spec, next.Endpoint.Ports).Ports) > 0:
		return "return unaided, but at another address"
	}
	return "return unaided"
}

// reserve reports whether another machine can run t, and then adds t to the tasks that are arriving there.
func (f *forecast) reserve(t *api.Task, lost string, arriving map[string][]*api.Task) bool {
	suits := func(n *api.Node) bool { return fit.Available(n) && model.Suits(n, t.Spec) }
	for _, m := range f.machines {
		id := m.Engine.GetId()
		if id != lost && slices.ContainsFunc(m.Nodes(), suits) && transfer.WithoutRoom(f.Snapshot, m, arriving[id], []*api.Task{t}) == nil {
			arriving[id] = append(arriving[id], t)
			return true
		}
	}
	return false
}

// backupOf describes the oldest backup of the data that svc has on a machine. It is "" if svc has no data there.
func (f *forecast) backupOf(svc *api.Service, id string) string {
	var saved []*skep.DataBackup
	complete := true
	for _, i := range f.data {
		if i.Node.GetId() != id || !slices.Contains(i.Services, store.NameOf(svc)) {
			continue
		}
		if b := coverage.LastSaved(f.Snapshot, i); b.SavedAt != nil && !i.Off {
			saved = append(saved, b)
		} else {
			complete = false
		}
	}
	if len(saved) == 0 && complete {
		return ""
	}
	if len(saved) == 0 {
		return " (no backup)"
	}
	oldest := slices.MinFunc(saved, coverage.BySavedAt)
	age := durationText(f.Now.Sub(oldest.SavedAt.AsTime()))
	if !complete {
		return " (partial backup from " + age + " ago)"
	}
	return " (backup from " + age + " ago)"
}

// siteOutcomes names the sites that would lose their service or their proxies, and those that would lose less.
func (f *forecast) siteOutcomes(id string) (parts []string) {
	const stops, mayFail, losesAddress = "would stop", "may fail", "would not answer at this machine's address"
	hosts, stopped := map[string][]string{}, f.confined[id]
	isHere := func(t *api.Task) bool { return t.GetNodeId() == id }
	for _, svc := range f.sites {
		var proxyTasks []*api.Task
		for _, p := range svc.Proxies(f.Snapshot, f.proxies) {
			proxyTasks = append(proxyTasks, f.running[p.Service]...)
		}
		hasProxyHere := slices.ContainsFunc(proxyTasks, isHere)
		losesProxies := hasProxyHere && len(slices.DeleteFunc(proxyTasks, isHere)) == 0
		stack := claims.StackOf(svc.Service)
		var outcome string
		switch {
		case len(svc.Tasks) == 0:
			continue
		case losesProxies || slices.Contains(stopped, svc.Service):
			outcome = stops
		case stack != "" && slices.ContainsFunc(stopped, func(o *api.Service) bool { return claims.StackOf(o) == stack }):
			outcome = mayFail
		case hasProxyHere:
			outcome = losesAddress
		default:
			continue
		}
		for _, st := range svc.Sites {
			hosts[outcome] = append(hosts[outcome], f.finder.Service(svc.GetId()).Text(st.Name))
		}
	}
	for _, outcome := range []string{stops, mayFail, losesAddress} {
		if names := slices.Compact(slices.Sorted(slices.Values(hosts[outcome]))); len(names) > 0 {
			parts = append(parts, someNames(names)+" "+outcome)
		}
	}
	return parts
}

// checkSpread notes the services whose replicas all run on one machine, if a rebalance would spread them.
func (f *forecast) checkSpread(id string) {
	together := slices.DeleteFunc(slices.Clone(f.confined[id]), func(svc *api.Service) bool { return len(f.running[svc]) < 2 })
	if len(together) == 0 {
		return
	}
	reporter := orchestrator.NewMoveReporter(f.Snapshot, f.Now)
	options := scheduler.RebalanceOptions{Immovable: func(svc *api.Service) string { return reporter.Immovable(svc, false) }}
	var names []string
	for _, move := range scheduler.Rebalance(f.Snapshot, together, options).Moves {
		svc, _ := f.Snapshot.Services.Get(move.Task.GetServiceId())
		names = append(names, store.NameOf(svc))
	}
	if names = slices.Compact(names); len(names) == 0 {
		return
	}
	f.report(finding{
		kind: problem.ReplicasTogether, about: f.ofNode(id),
		what: fmt.Sprintf("all replicas of %s run on node %s", someNames(names), state.NodeName(f.node(id))),
		why:  "its loss would stop them at once, and running tasks do not move to a node that joins or returns",
		next: fmt.Sprintf("spread them with 'swarmctl cluster rebalance --apply %s'", strings.Join(names, " ")),
	})
}
