package hostsettings

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

// This file keeps the record of the needs that each node meets.

const surveyTimeout = 15 * time.Second

func send(ctx context.Context, ask swarmds.Ask, m pair.Machine, r *skep.NodeHostRequest, timeout time.Duration) (*skep.NodeHostReply, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reply, err := ask(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_Host{Host: r}})
	return reply.GetHost(), err
}

// survey returns those of needs that m lacks now.
func survey(ctx context.Context, ask swarmds.Ask, m pair.Machine, needs []state.Need) ([]state.Need, error) {
	reply, err := surveyWith(ctx, ask, m, needs, nil)
	return convert[state.Need](reply.GetLacking()), err
}

// surveyWith also asks m to describe some local networks.
func surveyWith(ctx context.Context, ask swarmds.Ask, m pair.Machine, needs []state.Need, networks []string) (*skep.NodeHostReply, error) {
	survey := &skep.HostSurvey{Needs: convert[string](needs), Networks: networks}
	reply, err := send(ctx, ask, m, &skep.NodeHostRequest{Step: &skep.NodeHostRequest_Survey{Survey: survey}}, surveyTimeout)
	if model.KindOf(err) == model.Unimplemented {
		return &skep.NodeHostReply{Lacking: []string{string(state.NeedSwarmd)}}, nil
	}
	return reply, err
}

func convert[To, From ~string](from []From) (to []To) {
	for _, text := range from {
		to = append(to, To(text))
	}
	return to
}

// metOf returns the needs that a survey has confirmed.
func metOf(needs, lacking []state.Need) []state.Need {
	if slices.Contains(lacking, state.NeedSwarmd) {
		return nil
	}
	return without(needs, lacking)
}

func without(needs, others []state.Need) []state.Need {
	return slices.DeleteFunc(slices.Clone(needs), func(n state.Need) bool { return slices.Contains(others, n) })
}

func common(needs, others []state.Need) []state.Need { return without(needs, without(needs, others)) }

// PossibleNeeds returns the needs of a requested service. A deploy may give it host settings to publish a port twice.
func PossibleNeeds(spec *api.ServiceSpec) []state.Need {
	if state.PreparedBySwarmd(spec.GetTask()) {
		return state.NeedsOf(spec.GetTask())
	}
	if state.IsProject(spec) && len(state.RepeatedTargets(spec.GetEndpoint().GetPorts())) > 0 {
		return []state.Need{state.NeedSwarmd}
	}
	return nil
}

// Survey adds to the facts of each service with host settings what the paired nodes say about its needs.
func Survey(ctx context.Context, s *store.Snapshot, ask swarmds.Ask, services []*skep.StackService) {
	var all []state.Need
	var tasks []*api.TaskSpec
	for _, service := range services {
		all = append(all, PossibleNeeds(service.GetSpec())...)
		tasks = append(tasks, service.GetSpec().GetTask())
	}
	if len(all) == 0 {
		return
	}
	networks := state.LocalNetworkNames(tasks...)
	if slices.ContainsFunc(tasks, isLocalSite) {
		networks = append(networks, state.HostNetwork)
	}
	machines := claims.Asked(ctx, pairedMachines(s))
	replies, errs := make([]*skep.NodeHostReply, len(machines)), make([]error, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		calls.Go(func() {
			replies[i], errs[i] = surveyWith(ctx, ask, m, state.NeedSetOf(all).All(), networks)
		})
	}
	calls.Wait()
	for _, service := range services {
		needs := PossibleNeeds(service.GetSpec())
		for i, m := range machines {
			if len(needs) == 0 || errs[i] != nil {
				continue
			}
			if service.MountFacts == nil {
				service.MountFacts = &skep.MountFacts{}
			}
			lacking := convert[state.Need](replies[i].GetLacking())
			service.MountFacts.Needs = append(service.MountFacts.Needs, &skep.NodeNeeds{
				NodeId:  m.Engine.GetId(),
				Met:     convert[string](metOf(needs, lacking)),
				Lacking: convert[string](common(needs, lacking)),

				OccupiedNetworks: occupied(replies[i].GetNetworks(), service.GetSpec().GetTask()),
				HasHostTraefik:   isLocalSite(service.GetSpec().GetTask()) && slices.ContainsFunc(replies[i].GetNetworks(), hasTraefik),
			})
		}
	}
}

// isLocalSite reports whether Traefik's docker provider is meant to reach a task on a local network.
func isLocalSite(task *api.TaskSpec) bool {
	labels := task.GetContainer().GetLabels()
	isOnLocalNetwork := labels[state.ComposeServiceLabel] != "" // also that of another service
	return isOnLocalNetwork && stopdelay.RoutedByTraefik(labels)
}

func hasTraefik(n *skep.LocalNetwork) bool { return len(n.Traefiks) > 0 }

// occupied names those local networks of a task that have members.
func occupied(networks []*skep.LocalNetwork, task *api.TaskSpec) (names []string) {
	for _, n := range networks {
		if _, joins := state.LocalNetworkOf(task, n.Name); joins && len(n.Members) > 0 {
			names = append(names, n.Name)
		}
	}
	return names
}

// Lacking returns what n lacks for a task, according to a [Survey]. For a node that has not answered, it goes by the record.
func Lacking(facts *skep.MountFacts, n *api.Node, task *api.TaskSpec) (_ []state.Need, answered bool) {
	for _, answer := range facts.GetNeeds() {
		if answer.NodeId == n.GetId() {
			return common(state.NeedsOf(task), convert[state.Need](answer.Lacking)), true
		}
	}
	return pair.LacksNow(n, task), false
}

// RecordSurvey adds what a [Survey] has confirmed to the record. A deploy does that before it writes a service, which
// would otherwise fit on no node for a moment. The result may be old by then, so it takes nothing away.
func RecordSurvey(tx *store.Tx, facts *skep.MountFacts) error {
	for _, answer := range facts.GetNeeds() {
		n, _ := tx.Nodes.Get(answer.NodeId)
		record := pair.RecordOf(n)
		met := state.NeedSetOf(append(record.Needs.Met.All(), convert[state.Need](answer.Met)...))
		if met == record.Needs.Met || record.Swarmd == "" {
			continue
		}
		record.Needs.Met = met
		if err := tx.Update(pair.WithRecord(n, record)); err != nil {
			return err
		}
	}
	return nil
}

// Refresh records the needs that a node has come to meet since its last survey, as when the user has just created a
// network there. If it fails, the record stays as it is.
func Refresh(ctx context.Context, ask swarmds.Ask, st *store.Store, nodeID string) {
	s := st.Read()
	n, exists := s.Nodes.Get(nodeID)
	if !exists {
		return
	}
	m := pair.MachineOf(s.Nodes.Get, n)
	if !m.Paired() {
		return
	}
	unmet := without(needsToSurvey(s, m.Engine), pair.RecordOf(m.Engine).Needs.Met.All())
	if len(unmet) == 0 {
		return
	}
	lacking, err := survey(ctx, ask, m, unmet)
	if err != nil {
		return
	}
	facts := &skep.MountFacts{Needs: []*skep.NodeNeeds{{NodeId: m.Engine.GetId(), Met: convert[string](metOf(unmet, lacking))}}}
	_ = st.Update(ctx, func(tx *store.Tx) error { return RecordSurvey(tx, facts) })
}

// needsToSurvey returns what n is asked for: the needs of all services, and what it is recorded to meet.
func needsToSurvey(s *store.Snapshot, n *api.Node) []state.Need {
	needs := pair.RecordOf(n).Needs.Met.All()
	for svc := range s.Services.All() {
		needs = slices.Concat(needs, state.NeedsOf(svc.GetSpec().GetTask()), state.NeedsOf(svc.GetPreviousSpec().GetTask()))
	}
	return state.NeedSetOf(needs).All()
}

// residentNeeds returns the needs of the services that stay on n while it lacks one: those that are pinned to it, and
// the global ones that have been there.
func residentNeeds(s *store.Snapshot, n *api.Node) (needs []state.Need) {
	for svc := range s.Services.All() {
		if task := svc.GetSpec().GetTask(); pin.Node(task) == n.GetId() {
			needs = append(needs, state.NeedsOf(task)...)
		}
	}
	for t := range s.TasksOn(n.GetId()) {
		svc, _ := s.Services.Get(t.GetServiceId())
		if model.IsGlobal(svc.GetSpec()) {
			needs = append(needs, state.NeedsOf(svc.GetSpec().GetTask())...)
		}
	}
	return needs
}

// recordNeeds returns the writes that store the Coordinator's own survey of n. They also restart the running tasks whose
// device has returned, because a container keeps the device that it had at its start.
func recordNeeds(s *store.Snapshot, n *api.Node, asked, lacking []state.Need) (writes []store.Object) {
	record := pair.RecordOf(n)
	before := record.Needs
	gone := without(lacking, residentNeeds(s, n))
	met := slices.Concat(without(before.Met.All(), gone), metOf(asked, lacking))
	missing := common(lacking, met)
	record.Needs = pair.Needs{Met: state.NeedSetOf(met), Missing: state.NeedSetOf(missing)}
	if record.Needs == before || record.Swarmd == "" {
		return nil
	}
	returned := metOf(before.Missing.All(), lacking)
	for t := range s.TasksOn(n.GetId()) {
		needs := state.NeedsOf(t.GetSpec())
		i := slices.IndexFunc(returned, func(need state.Need) bool {
			_, isDevice := need.Name(state.NeedDevice)
			return isDevice && slices.Contains(needs, need)
		})
		runs := t.GetDesiredState() == api.TaskState_RUNNING && t.GetStatus().GetState() == api.TaskState_RUNNING
		if i >= 0 && runs {
			t = model.Shallow(t)
			state.SetStopped(t, state.Stop{Code: state.StopDeviceReturned, Name: string(returned[i])})
			writes = append(writes, t)
		}
	}
	return append(writes, pair.WithRecord(n, record))
}
