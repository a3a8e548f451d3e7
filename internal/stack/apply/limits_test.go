package apply_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/access/rights"
	"skep/internal/stack/apply"
	"skep/internal/stack/remark"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// receiveLimits returns the request for a service with limits, after the leader has decided about them. The nodes
// answer that they lack some needs.
func receiveLimits(ctx context.Context, f stacktest.Fixture, spec *api.ServiceSpec, l state.Limits, lacking map[string]state.Need) (*apply.Request, error) {
	part := stacktest.ServicePart(spec)
	part.GetService().Limits = l.String()
	part.GetService().MountFacts = &skep.MountFacts{}
	for n := range f.Store.Read().Nodes.All() {
		answer := &skep.NodeNeeds{NodeId: n.Id, Lacking: []string{string(lacking[n.Id])}}
		part.GetService().MountFacts.Needs = append(part.GetService().MountFacts.Needs, answer)
	}
	r := f.Request([]*skep.StackPart{part})
	if err := r.AddLimits(ctx, f.Store.Read()); err != nil {
		return nil, err
	}
	return r, r.LeaveOutUnmetLimits(f.Store.Read())
}

func TestWhichLimitsAServiceGets(t *testing.T) {
	t.Parallel()
	const cpus = state.NeedCPUs + "4-7"
	limits := state.Limits{CPUSet: "4-7", CPUShares: 2048}
	both := map[string]state.Need{"n0": cpus, "n1": cpus}
	for name, c := range map[string]struct {
		// deployed has the limits of the service on n0, or is nil for a new one.
		deployed                            *state.Limits
		lacking                             map[string]state.Need
		isGlobal, isUpgrading, byDeployUser bool
		keys, says                          string
	}{
		"a new service":               {keys: "cpu_shares cpuset"},
		"one node has the CPUs":       {lacking: map[string]state.Need{"n0": cpus}, keys: "cpu_shares cpuset"},
		"no node has the CPUs":        {lacking: both, says: "its cpuset cannot be applied, because node n0 lacks the CPUs 4-7"},
		"no node has swarmd":          {lacking: map[string]state.Need{"n0": state.NeedSwarmd, "n1": state.NeedSwarmd}, says: "it runs without cpu_shares and cpuset"},
		"a global service":            {isGlobal: true, lacking: map[string]state.Need{"n1": state.NeedLimits}, says: "node n1 lacks an upgrade of swarmd"},
		"a deployed service":          {deployed: &state.Limits{}, keys: "cpu_shares cpuset", says: "it restarts to apply cpu_shares and cpuset"},
		"its node is older":           {deployed: &state.Limits{}, lacking: map[string]state.Need{"n0": state.NeedLimits}, says: "node n0 lacks an upgrade"},
		"another node is older":       {deployed: &state.Limits{}, lacking: map[string]state.Need{"n1": state.NeedLimits}, says: "node n1 lacks an upgrade"},
		"another node lacks the CPUs": {deployed: &state.Limits{}, lacking: map[string]state.Need{"n1": cpus}, keys: "cpu_shares cpuset", says: "restarts"},
		"an older node has joined":    {deployed: &limits, lacking: map[string]state.Need{"n1": state.NeedLimits}, keys: "cpu_shares cpuset"},
		"deployed without the CPUs":   {deployed: &state.Limits{}, lacking: both, keys: "cpu_shares", says: "it runs without cpuset, because node n0 lacks the CPUs 4-7"},
		"a change to missing CPUs":    {deployed: &state.Limits{CPUSet: "0"}, lacking: both, says: "its cpuset cannot be applied"},
		"its CPUs are gone":           {deployed: &limits, lacking: both, keys: "cpu_shares cpuset"},
		"an older manager":            {deployed: &state.Limits{}, isUpgrading: true, says: "not every manager runs this release"},
		"a deploy user's new weight":  {deployed: &state.Limits{}, byDeployUser: true, keys: "cpuset", says: "it runs without cpu_shares, because only an admin"},
		"an admin's weight":           {deployed: &limits, byDeployUser: true, keys: "cpu_shares cpuset"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 2)
			if !c.isUpgrading {
				if err := f.Store.Update(t.Context(), featuregate.RecordRelease); err != nil {
					t.Fatal(err)
				}
			}
			for _, id := range []string{"n0", "n1"} {
				met := []state.Need{state.NeedSwarmd, state.NeedLimits, cpus, state.NeedCPUs + "0"}
				f.EditRecord(id, func(r *pair.Record) { r.Needs.Met = state.NeedSetOf(met) })
			}
			spec := stacktest.ContainerService("web", "web", 2)
			if c.isGlobal {
				spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}}
			}
			if c.deployed != nil {
				runWithLimits(t, f, *c.deployed)
			}
			ctx := t.Context()
			if c.byDeployUser {
				ctx = rights.With(ctx, &rights.Caller{Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"app"}}})
			}
			r, err := receiveLimits(ctx, f, spec, limits, c.lacking)
			if err != nil {
				if c.keys != "" || !strings.Contains(c.says, "cannot be applied") || !strings.Contains(err.Error(), c.says) {
					t.Errorf("got %v, want %q", err, c.says)
				}
				return
			}
			d := f.NewDeployment(r, f.Store)
			written, err := d.Service(t.Context(), r.Specs()[0])
			if err != nil {
				t.Fatal(err)
			}
			if keys := strings.Join(state.LimitsOf(written.Spec.Task).Keys(), " "); keys != c.keys {
				t.Errorf("got the limits %q, want %q", keys, c.keys)
			}
			remarks := slices.DeleteFunc(remark.Of(d.Changes[0]), func(r remark.Remark) bool { return r.Code != remark.Limits })
			if !strings.Contains(fmt.Sprint(remarks), c.says) || (c.says == "") != (len(remarks) == 0) {
				t.Errorf("got the remarks %v, want %q", remarks, c.says)
			}
		})
	}
}

// runWithLimits stores the service web with a task that runs on n0.
func runWithLimits(t *testing.T, f stacktest.Fixture, l state.Limits) {
	t.Helper()
	spec := stacktest.ContainerService("web", "web", 2)
	state.SetLimits(spec.Task.GetContainer(), l)
	write(t, f, stacktest.ServicePart(spec))
	web, _ := f.Store.Read().Services.Named("web")
	task := &api.Task{
		Id: "task", ServiceId: web.Id, Slot: 1, NodeId: "n0", Spec: web.Spec.Task,
		DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_RUNNING},
	}
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(task) }); err != nil {
		t.Fatal(err)
	}
}

// singleWeb returns a project's service with one replica.
func singleWeb() *api.ServiceSpec {
	spec := stacktest.ContainerService("web", "web", 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	return spec
}

// upgradedSwarm returns two nodes whose managers know limits.
func upgradedSwarm(t *testing.T) stacktest.Fixture {
	t.Helper()
	f := stacktest.New(t, 2)
	if err := f.Store.Update(t.Context(), featuregate.RecordRelease); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestNewProjectGetsANodeWithItsCPUs(t *testing.T) {
	t.Parallel()
	for _, small := range []string{"n0", "n1"} {
		lacking := map[string]state.Need{small: state.NeedCPUs + "4-7"}
		r, err := receiveLimits(t.Context(), upgradedSwarm(t), singleWeb(), state.Limits{CPUSet: "4-7"}, lacking)
		if err != nil || !state.HasLimits(r.Specs()[0].Task) {
			t.Errorf("only %s lacks the CPUs: got %v, want the service with its limit", small, err)
		}
	}
}

func TestPlanNamesTheNodesThatALimitTakesFromASingleTask(t *testing.T) {
	t.Parallel()
	f := upgradedSwarm(t)
	f.EditRecord("n0", func(r *pair.Record) { r.Needs.Met = state.NeedSetOf([]state.Need{state.NeedSwarmd, state.NeedLimits}) })
	runWithLimits(t, f, state.Limits{})
	r, err := receiveLimits(t.Context(), f, singleWeb(), state.Limits{CPUShares: 512}, map[string]state.Need{"n1": state.NeedLimits})
	if err != nil {
		t.Fatal(err)
	}
	d := f.NewDeployment(r, f.Store)
	written, err := d.Service(t.Context(), r.Specs()[0])
	if err != nil {
		t.Fatal(err)
	}
	remarks := fmt.Sprint(remark.Of(d.Changes[0]))
	if !state.HasLimits(written.Spec.Task) || !strings.Contains(remarks, "cannot move to n1") {
		t.Errorf("got the limits %q and the remarks %s, want cpu_shares and a note about n1", state.LimitsText(written.Spec.Task), remarks)
	}
}

func TestNodeThatIsDownKeepsNoLimitsOffAService(t *testing.T) {
	t.Parallel()
	f := upgradedSwarm(t)
	for _, id := range []string{"n0", "n1"} {
		f.EditRecord(id, func(r *pair.Record) { r.Needs.Met = state.NeedSetOf([]state.Need{state.NeedSwarmd}) })
	}
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get("n1")
		n = proto.CloneOf(n)
		n.Status.State = api.NodeStatus_DOWN
		return tx.Update(n)
	})
	if err != nil {
		t.Fatal(err)
	}
	part := stacktest.ServicePart(stacktest.ContainerService("web", "web", 2))
	part.GetService().Limits = state.Limits{CPUShares: 512}.String()
	part.GetService().MountFacts = &skep.MountFacts{Needs: []*skep.NodeNeeds{{NodeId: "n0"}}}
	r := f.Request([]*skep.StackPart{part})
	if err := r.AddLimits(t.Context(), f.Store.Read()); err != nil {
		t.Fatal(err)
	}
	if err := r.LeaveOutUnmetLimits(f.Store.Read()); err != nil || !state.HasLimits(r.Specs()[0].Task) {
		t.Errorf("got the limits %q and %v, want cpu_shares", state.LimitsText(r.Specs()[0].Task), err)
	}
}

func TestOlderSwarmctlKeepsTheKeysThatItDrops(t *testing.T) {
	t.Parallel()
	const both = "cpu_shares memswap_limit"
	domain := state.HostSettings{ContainerOptions: state.ContainerOptions{DomainName: "example.test"}}
	privileged, privilegedWithDomain := state.HostSettings{Privileged: true}, domain
	privilegedWithDomain.Privileged = true
	for name, c := range map[string]struct {
		deployed, sent, want state.HostSettings
		sentLimits, keys     string
		raisesMemory         bool
		isRollback, isLoss   bool
	}{
		"limits":                {keys: both},
		"a conflict":            {raisesMemory: true, keys: "cpu_shares"},
		"a rollback":            {isRollback: true},
		"a current swarmctl":    {sentLimits: "{}", deployed: privilegedWithDomain, sent: privileged, want: privileged},
		"other host settings":   {deployed: privilegedWithDomain, sent: privileged, want: privilegedWithDomain, keys: both},
		"the only host setting": {deployed: domain, keys: both, isLoss: true},
	} {
		withSettings := func(h state.HostSettings, memory int64) *api.ServiceSpec {
			spec := singleWeb()
			spec.Task.Resources = &api.ResourceRequirements{Limits: &api.Resources{MemoryBytes: memory}}
			state.SetHostSettings(spec.Task.GetContainer(), h)
			return spec
		}
		f, old := upgradedSwarm(t), &api.Service{Id: "web", Spec: withSettings(c.deployed, 64<<20)}
		state.SetLimits(old.Spec.Task.GetContainer(), state.Limits{CPUShares: 512, MemorySwap: 64 << 20})
		if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(old) }); err != nil {
			t.Fatal(err)
		}
		part := stacktest.ServicePart(withSettings(c.sent, 64<<20))
		if c.raisesMemory {
			part = stacktest.ServicePart(withSettings(c.sent, 128<<20))
		}
		part.GetService().Limits, part.GetService().HostSettingsComplete = c.sentLimits, true
		r := f.Request([]*skep.StackPart{part})
		r.Options.Rollback = c.isRollback
		if err := r.AddLimits(t.Context(), f.Store.Read()); err != nil {
			t.Fatal(err)
		}
		got := r.Services[0]
		keys, settings := strings.Join(state.LimitsOf(got.Spec.Task).Keys(), " "), state.HostSettingsText(got.Spec.Task)
		if keys != c.keys || settings != c.want.String() || got.HostSettingsComplete == c.isLoss {
			t.Errorf("%s: got the limits %q and the host settings %q, complete: %v", name, keys, settings, got.HostSettingsComplete)
		}
	}
}
