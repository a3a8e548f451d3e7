package plan_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
)

func webAndDatabase() []*skep.StackPart {
	return []*skep.StackPart{stacktest.ServicePart(volumeUser("app_web", 1)), stacktest.ServicePart(volumeUser("app_db", 1, "data"))}
}

func planOn(t *testing.T, f stacktest.Fixture, node string, parts []*skep.StackPart) (*skep.StackPlan, error) {
	r := f.Request(parts)
	r.Options.NodeId = node
	return f.Plan(rights.With(t.Context(), rights.Admin("root")), r)
}

func removeServices(t *testing.T, f stacktest.Fixture) {
	t.Helper()
	for svc := range f.Store.Read().Services.All() {
		if _, err := f.Control(f.Store).RemoveService(t.Context(), &api.RemoveServiceRequest{ServiceId: svc.Id}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTheMachineOfAProject(t *testing.T) {
	t.Parallel()
	const choose = "; 'swarmctl up --node NODE' chooses the machine of a new project"
	stateless := []*skep.StackPart{stacktest.ServicePart(volumeUser("app_web", 1))}
	library := func(s *skep.StackService) {
		withFolder(skep.NodePath_MISSING, skep.NodePath_LOCAL_FOLDER)(s)
		readOnly(s)
	}
	withLibrary := []*skep.StackPart{stateless[0], imageDB(library)}
	constrained := webAndDatabase()
	constrained[1].GetService().Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==n1"}}
	constrained[1].GetService().Mounts = &skep.ServiceMounts{Pin: &skep.NodePin{NodeId: "n1", Reason: skep.NodePin_USER}}
	keptVolume := func(f stacktest.Fixture) { f.Report("n1", &skep.ReportedVolume{Name: "data"}) }
	deployed := func(f stacktest.Fixture) { f.MustApply(stateless...) }
	for name, c := range map[string]struct {
		arrange func(stacktest.Fixture)
		parts   []*skep.StackPart
		node    string
		// says is the plan's note, its warning or the error.
		says string
	}{
		"new":                 {parts: webAndDatabase(), says: "app will run on n0" + choose},
		"requested":           {parts: webAndDatabase(), node: "n1", says: "app will run on n1"},
		"kept data":           {arrange: keptVolume, parts: webAndDatabase(), says: "app will run on n1" + choose},
		"a path of one node":  {parts: withLibrary, says: "app will run on n1" + choose},
		"a constraint":        {parts: constrained, says: "app will run on n1" + choose},
		"a constraint apart":  {parts: constrained, node: "n0", says: "app will run on n0, with app_db on n1"},
		"deployed":            {arrange: deployed, parts: stateless},
		"deployed, as wanted": {arrange: deployed, parts: stateless, node: "n0"},
		"deployed elsewhere": {arrange: deployed, parts: stateless, node: "n1",
			says: "--node does not move a deployed project, so app stays on n0; to move it, run 'swarmctl stack move app --to n1'"},
		"data elsewhere": {arrange: keptVolume, parts: webAndDatabase(), node: "n0",
			says: "app cannot run on node n0, because the data of app_db is on node n1; deploy it without --node, " +
				"and then run 'swarmctl stack move app --to n0'; nothing was changed"},
		"a path elsewhere": {parts: withLibrary, node: "n0",
			says: "app cannot run on node n0, which lacks /srv/db; app_db mounts that path, and node n1 has it; " +
				"copy it, or choose that node; nothing was changed"},
		"a drained node": {arrange: func(f stacktest.Fixture) { drain(t, f, "n1") }, parts: stateless, node: "n1",
			says: "app cannot run on node n1, which is not active; run 'swarmctl node activate n1', or choose another node; nothing was changed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 2)
			if c.arrange != nil {
				c.arrange(f)
			}
			var parts []*skep.StackPart
			for _, part := range c.parts {
				parts = append(parts, proto.CloneOf(part))
			}
			plan, err := planOn(t, f, c.node, parts)
			got := strings.Join(append(plan.GetNotes(), plan.GetWarnings()...), "\n")
			if err != nil {
				got = err.Error()
			}
			if got != c.says {
				t.Errorf("got %q, want %q", got, c.says)
			}
		})
	}
}

func drain(t *testing.T, f stacktest.Fixture, id string) {
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		n = proto.CloneOf(n)
		n.Spec.Availability = api.NodeSpec_DRAIN
		return tx.Update(n)
	})
	if err != nil {
		t.Error(err)
	}
}

func TestOneMachineNeedsNoNote(t *testing.T) {
	t.Parallel()
	if plan := stacktest.New(t, 1).MustPlan(webAndDatabase()...); len(plan.Notes)+len(plan.Machines) > 0 {
		t.Errorf("got the notes %q and the machines %v", plan.Notes, plan.Machines)
	}
}

func TestARemovedProjectReturnsToItsMachineUnlessAnotherIsRequested(t *testing.T) {
	t.Parallel()
	f, web := stacktest.New(t, 2), stacktest.ServicePart(volumeUser("app_web", 1))
	web.GetService().Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id!=n0"}}
	f.MustApply(web)
	removeServices(t, f)
	web.GetService().Spec.Task.Placement = nil
	for node, want := range map[string]string{"": "n1", "n0": "n0"} {
		plan, err := planOn(t, f, node, []*skep.StackPart{web})
		if err != nil || len(plan.Machines) != 1 || plan.Machines[0].NodeId != want {
			t.Errorf("with the node %q: got %v, %v; want %s", node, plan.GetMachines(), err, want)
		}
	}
}

func TestAFolderOnTheNetworkDoesNotTieAServiceToItsHost(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	for _, onNetwork := range []bool{true, false} {
		part := imageDB(withFolder(skep.NodePath_OTHER, skep.NodePath_OTHER))
		if onNetwork {
			part.GetService().MountFacts.NetworkPaths = []string{"/srv/db"}
		}
		f.MustApply(part)
		s := f.Store.Read()
		if tie := placement.New(s, claims.NewIndex(s)).TieOf(deployedDatabase(f)); tie.Waits == onNetwork {
			t.Errorf("on the network: %t, but the rule is %d", onNetwork, tie.Rule)
		}
	}
}

func TestConstraintsMustNotExcludeTheNodeWithTheFolders(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	pinned := func(constraints ...string) *skep.StackPart {
		return imageDB(uninspected, func(s *skep.StackService) {
			s.Spec.Task.Placement = &api.Placement{Constraints: append(constraints, "node.id==n0")}
			s.Mounts = &skep.ServiceMounts{Pin: &skep.NodePin{NodeId: "n0", Reason: skep.NodePin_FOLDER}}
		})
	}
	f.MustApply(pinned())
	stacktest.ExpectRefusal(t, f.MustPlan(pinned("node.id!=n0")), "run 'swarmctl stack move app --to n1'")
	if plan := f.MustPlan(pinned("node.id!=n1")); len(plan.Problems) > 0 {
		t.Errorf("got the problems %v", plan.Problems)
	}
}

func TestAPathOnADrainedMachineHasNotVanished(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	library := func(edits ...func(*skep.StackService)) *skep.StackPart {
		return imageDB(append([]func(*skep.StackService){withFolder(skep.NodePath_LOCAL_FOLDER, skep.NodePath_MISSING), readOnly}, edits...)...)
	}
	f.MustApply(library())
	drain(t, f, "n0")
	plan := func(part *skep.StackPart) *skep.StackPlan {
		ctx := rights.With(t.Context(), rights.Admin("root"))
		plan, err := f.Plan(ctx, decided(ctx, f, part))
		if err != nil {
			t.Fatal(err)
		}
		return plan
	}
	if changed := plan(library(newLevel)); len(changed.Problems) > 0 || strings.Contains(changed.String(), "create it") {
		t.Errorf("got %v", changed)
	}
	released := plan(library(func(s *skep.StackService) { s.Spec.Annotations.Labels[state.LocalDataLabel] = "move" }))
	stacktest.ExpectRefusal(t, released, "node n0 has it, but is not active; activate that node, or copy the folder")
	if strings.Contains(released.String(), "mkdir") {
		t.Errorf("the plan advises an empty folder: %v", released.Problems)
	}
}

func TestTheCopyOnADrainedMachineIsNotAdvisedForAPathThatHasVanished(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	f.MustApply(imageDB(withFolder(skep.NodePath_LOCAL_FOLDER, skep.NodePath_MISSING), readOnly))
	drain(t, f, "n1")
	ctx := rights.With(t.Context(), rights.Admin("root"))
	plan, err := f.Plan(ctx, decided(ctx, f, imageDB(withFolder(skep.NodePath_MISSING, skep.NodePath_LOCAL_FOLDER), readOnly, newLevel)))
	if err != nil {
		t.Fatal(err)
	}
	if len(plan.Problems) == 0 || strings.Contains(plan.String(), "copy the folder") {
		t.Errorf("got the problems %v, want one about node n0 alone", plan.Problems)
	}
}
