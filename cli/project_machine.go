package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/placement"
	"skep/internal/stack/compose"
	"skep/internal/text/escape"
	"skep/model"
)

// This file has what swarmctl needs to know about the machine of a project. The leader chooses it.

// findRequestedNode returns the ID of the node that --node names, or "" without that flag.
func (a *app) findRequestedNode(ctx context.Context, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	control, err := a.conn.control()
	if err != nil {
		return "", err
	}
	n, err := engineFinder(control).find(ctx, name)
	if err != nil {
		return "", fmt.Errorf("--node: %w", err)
	}
	return n.Id, nil
}

// nodesByName returns the IDs of the nodes by their host names. A name that several have gets "".
func nodesByName(nodes []*api.Node) map[string]string {
	ids := map[string]string{}
	for _, n := range nodes {
		name := n.GetDescription().GetHostname()
		if _, isTaken := ids[name]; isTaken {
			ids[name] = ""
		} else {
			ids[name] = n.Id
		}
	}
	return ids
}

// usableMachines returns the IDs of the nodes of some services, except for those that are down or take no tasks.
func usableMachines(machines []*skep.ServiceMachine, nodes []*api.Node) (ids []string) {
	for _, n := range nodes {
		hasService := slices.ContainsFunc(machines, func(m *skep.ServiceMachine) bool { return m.NodeId == n.Id })
		if hasService && !model.NodeLost(n) && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE {
			ids = append(ids, n.Id)
		}
	}
	return ids
}

// narrowPlatforms leaves each build for single services only the platforms of their machines, unless the files name
// platforms. A plan with the unbuilt images finds those machines.
func (r *stackRequest) narrowPlatforms(ctx context.Context, builds []*stackBuild, current map[string]*api.ServiceSpec) error {
	narrowable := slices.DeleteFunc(slices.Clone(builds), func(b *stackBuild) bool {
		servesOthers := slices.ContainsFunc(b.users, func(s compose.Service) bool { return !placement.IsSingle(s.Spec) })
		return len(b.Platforms) > 0 || len(b.platforms) < 2 || servesOthers
	})
	if len(narrowable) == 0 {
		return nil
	}
	nodes, err := r.facts.nodes()
	if err != nil {
		return err
	}
	plan, _ := r.withoutBuilding(builds, current).plan(ctx) // the real plan reports any fault
	platformOf := map[string]string{}
	for _, m := range plan.GetMachines() {
		if i := slices.IndexFunc(nodes, func(n *api.Node) bool { return n.Id == m.NodeId }); i >= 0 {
			platformOf[m.Service] = nodePlatform(nodes[i])
		}
	}
	for _, b := range narrowable {
		var needed []string
		for _, s := range b.users {
			needed = append(needed, platformOf[s.Spec.Annotations.Name])
		}
		isPossible := !slices.ContainsFunc(needed, func(platform string) bool { return !slices.Contains(b.platforms, platform) })
		if isPossible {
			b.platforms = slices.Compact(slices.Sorted(slices.Values(needed)))
		}
	}
	return nil
}

// withoutBuilding returns a copy of r whose built services have the images that a plan without --build gives them.
func (r *stackRequest) withoutBuilding(builds []*stackBuild, current map[string]*api.ServiceSpec) *stackRequest {
	stack, trial := *r.Stack, *r
	stack.Services = slices.Clone(r.Services)
	for i, s := range stack.Services {
		stack.Services[i].Spec = proto.CloneOf(s.Spec)
	}
	trial.Stack, trial.built, trial.keptBuilds = &stack, map[string]bool{}, map[string]bool{}
	for _, b := range builds {
		unbuilt := &stackBuild{Build: b.Build, platforms: b.platforms}
		for _, s := range b.users {
			unbuilt.users = append(unbuilt.users, compose.Service{Spec: trial.specOf(s.Spec.Annotations.Name)})
		}
		trial.useBuild(unbuilt, "", current)
	}
	return &trial
}

// silenceNotice is how long a plan may take before swarmctl looks for a machine that holds it up.
const silenceNotice = 2 * time.Second

// planAndExplainDelay is [stackRequest.plan], and says which machines the plan is waiting for.
func (a *app) planAndExplainDelay(ctx context.Context, r *stackRequest) (*skep.StackPlan, error) {
	nodes, _ := r.facts.nodes() // the plan reports a failed connection
	if !r.flags.compose || len(nodes) < 2 || r.facts.toldOfSilence || isRestricted(r.facts.rights()) {
		return r.plan(ctx)
	}
	watch, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-time.After(silenceNotice):
			listed, _ := skep.NewLocalVolumesClient(a.conn.grpc).ListLocalVolumes(watch, &skep.ListLocalVolumesRequest{})
			a.explainSilence(r.facts, listed)
		case <-watch.Done():
		}
	}()
	defer func() {
		stop()
		<-done
	}()
	return r.plan(ctx)
}

// explainSilence names the machines that have not answered, and that do not count as down yet.
func (a *app) explainSilence(facts *swarmFacts, listed *skep.ListLocalVolumesResponse) {
	for _, node := range listed.GetSilentNodes() {
		facts.toldOfSilence = true
		fmt.Fprintf(a.Err, "Waiting until node %s answers or counts as down, because it may have data of %s\n", escape.Line(node), facts.stack)
	}
}
