package featuregate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
)

type swarm struct {
	mixed, leading bool
	release        version.Release
}

func (s swarm) Mixed() bool              { return s.mixed }
func (s swarm) Leading() bool            { return s.leading }
func (s swarm) Release() version.Release { return s.release }

// ownMethods returns the skep.v1 methods by their full names.
func ownMethods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage(ownPackage, func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				all[fmt.Sprintf("/%s/%s", service.FullName(), m.Name())] = m
			}
		}
		return true
	})
	return all
}

// wantOneRowEach checks that the rows list exactly the given names, each once.
func wantOneRowEach(t *testing.T, names []string, listed func(Feature) []string) {
	t.Helper()
	rows := map[string]int{}
	for _, f := range Table() {
		for _, name := range listed(f) {
			rows[name]++
			if !slices.Contains(names, name) {
				t.Errorf("the row %q lists %s, which does not exist", f.Name, name)
			}
		}
	}
	for _, name := range names {
		if rows[name] != 1 {
			t.Errorf("%s is in %d rows of internal/access/featuregate/table.go, want 1", name, rows[name])
		}
	}
}

func TestEveryMethodHasARow(t *testing.T) {
	t.Parallel()
	var names []string
	for name, m := range ownMethods() {
		names = append(names, name)
		if m.Input().FullName().Parent() != ownPackage {
			t.Errorf("%s needs a request type of its own, by which the gate finds its row", name)
		}
	}
	wantOneRowEach(t, names, func(f Feature) []string { return methodsOf(f.RPCs, f.OpenRPCs) })
	swarmKit := methodsOf(swarmKitRPCs())
	for i, name := range swarmKit {
		if slices.Contains(swarmKit[:i], name) || slices.Contains(names, name) {
			t.Errorf("%s has another row besides the one in swarmkit.go", name)
		}
	}
}

func methodsOf(rows ...[]RPC) []string {
	var names []string
	for _, row := range slices.Concat(rows...) {
		names = append(names, row.Method)
	}
	return names
}

func TestEveryLabelAndKindHasARow(t *testing.T) {
	t.Parallel()
	var labels, kinds []string
	for _, l := range state.Labels() {
		labels = append(labels, l.Key)
	}
	for _, k := range state.Kinds() {
		kinds = append(kinds, k.Name)
	}
	wantOneRowEach(t, labels, func(f Feature) []string { return slices.Concat(f.Settings, f.Labels) })
	wantOneRowEach(t, kinds, func(f Feature) []string { return f.Kinds })
}

func TestRowsAreUnambiguous(t *testing.T) {
	t.Parallel()
	rules := map[protoreflect.FullName]string{}
	for _, f := range Table() {
		if f.Since != 0 && f.Since != version.Current {
			t.Errorf("%s: remove Since, because every manager that may run beside this release has the feature", f.Name)
		}
		for rule, methods := range map[string][]string{f.Name: methodsOf(f.RPCs), "open": methodsOf(f.OpenRPCs)} {
			for _, method := range methods {
				if other, ok := rules[requestOf(method)]; ok && other != rule {
					t.Errorf("%s shares its request type with a method that has other rules", method)
				}
				rules[requestOf(method)] = rule
			}
		}
	}
}

func TestTrial(t *testing.T) {
	t.Parallel()
	process := &api.ServiceSpec{Task: &api.TaskSpec{
		Runtime: &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind}},
	}}
	trial, native := NewGate(Table(), swarm{mixed: true}), NewGate(Table(), swarm{})
	for request, refusal := range map[proto.Message]string{
		&api.CreateVolumeRequest{}:               "cluster volumes are unavailable until the takeover finishes: Docker",
		&api.CreateServiceRequest{Spec: process}: "process services are",
		&api.UpdateServiceRequest{Spec: process}: "process services are",
		&skep.PairRequest{}:                      "pairing is",
		&skep.EngineTokenRequest{}:               "pairing is",
		&skep.PauseRolloutRequest{}:              "pausing and resuming updates is",
		&skep.RevokeDashboardTokenRequest{}:      "dashboard tokens are",
		&skep.PruneNodesRequest{}:                "drain options, rebalancing and pruning are",
		&skep.ClusterHealthRequest{}:             "the health report is",
		&skep.PlanVolumeMovesRequest{}:           "volume moves are",
		&skep.StartVolumeRestoresRequest{}:       "backups of data are",
		&skep.AddReceiverRequest{}:               "notifications are",
		&skep.CommitImageRequest{}:               "shipped images are",
		&skep.OperateStackRequest{}:              "stopping, starting and restarting a stack is",
		&skep.UnpairRequest{}:                    "",
		&skep.ListDashboardTokensRequest{}:       "",
		&skep.StackPart{}:                        "",
		&skep.TakeoverRequest{}:                  "",
		&api.HeartbeatRequest{}:                  "",
		serviceWith(state.BackoffLabel):          "",
	} {
		wantRefusal(t, trial.Screen(request), refusal)
		wantRefusal(t, native.Screen(request), "")
	}
}

func serviceWith(key string) *api.CreateServiceRequest {
	return &api.CreateServiceRequest{Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "web", Labels: map[string]string{key: "1"}},
	}}
}

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestMethodWithoutARowIsRefused(t *testing.T) {
	t.Parallel()
	gate := NewGate(nil, swarm{})
	for _, m := range ownMethods() {
		wantRefusal(t, gate.Screen(dynamicpb.NewMessage(m.Input())), "belongs to no feature")
	}
}

func TestRowWithoutRulesDenies(t *testing.T) {
	t.Parallel()
	table := []Feature{{
		Name: "novelty", Since: version.Current, RPCs: []RPC{{Method: skep.Events_Stream_FullMethodName}},
		Settings: []string{"skep.novelty", state.ImagePruneLabel}, Kinds: []string{"skep.novel"},
	}}
	network := &api.CreateNetworkRequest{Spec: &api.NetworkSpec{Annotations: serviceWith("skep.novelty").Spec.Annotations}}
	for _, request := range []proto.Message{&skep.EventsRequest{}, serviceWith("skep.novelty"), network} {
		wantRefusal(t, NewGate(table, swarm{mixed: true}).Screen(request), "novelty is unavailable")
		wantRefusal(t, NewGate(table, swarm{leading: true, release: version.Current - 1}).Screen(request),
			"novelty is unavailable until every manager is up and runs Skep "+version.Current.String())
		wantRefusal(t, NewGate(table, swarm{}).Screen(request), "") // the leader decides
		wantRefusal(t, NewGate(table, swarm{leading: true, release: version.Current}).Screen(request), "")
	}

	s, err := store.Import(&api.StoreSnapshot{
		Services: []*api.Service{{Id: "s", Spec: serviceWith("skep.novelty").Spec}},
		Clusters: []*api.Cluster{{Id: "c", Spec: &api.ClusterSpec{
			Annotations: &api.Annotations{Name: "default", Labels: map[string]string{state.ImagePruneLabel: "true"}},
		}}},
		Resources: []*api.Resource{{Id: "r", Kind: "skep.novel", Annotations: &api.Annotations{Name: "one"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"remove label skep.image-prune of cluster default", "remove label skep.novelty of service web",
		"remove resource one of kind skep.novel",
	}
	if got := RevertBlockers(table, s); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRevertBlockers(t *testing.T) {
	t.Parallel()
	process := serviceWith(state.BackoffLabel).Spec
	process.Task = &api.TaskSpec{Runtime: &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind}}}
	swarmd := &api.EngineDescription{Plugins: []*api.PluginDescription{{Type: "Runtime", Name: "process"}}}
	user, _ := state.UserResource(&skep.User{Id: "u", Name: "ci"})
	authority, _ := state.UserAuthorityResource(&skep.UserAuthority{})
	s, err := store.Import(&api.StoreSnapshot{
		Resources: []*api.Resource{user, authority},
		Services:  []*api.Service{{Id: "s", Spec: process}},
		Volumes:   []*api.Volume{{Id: "v", Spec: &api.VolumeSpec{Annotations: &api.Annotations{Name: "data"}}}},
		Nodes:     []*api.Node{{Id: "engine"}, {Id: "bare", Description: &api.NodeDescription{Engine: swarmd}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"remove cluster volume data", "remove node bare, which has no Docker Engine", "remove process service web",
		"remove the user ci with 'swarmctl user rm ci'",
	}
	if got := RevertBlockers(Table(), s); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHostSettingsNeedSkepManagers(t *testing.T) {
	t.Parallel()
	request, c := serviceWith(state.ComposeLabel), &api.ContainerSpec{}
	state.SetHostSettings(c, state.HostSettings{Privileged: true})
	request.Spec.Task = &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}
	wantRefusal(t, NewGate(Table(), swarm{mixed: true}).Screen(request), "devices and other host settings are unavailable until the takeover")
	wantRefusal(t, NewGate(Table(), swarm{leading: true}).Screen(request), "") // the previous release has them
	s, err := store.Import(&api.StoreSnapshot{Services: []*api.Service{{Id: "s", Spec: request.Spec}}})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := RevertBlockers(Table(), s), []string{"remove service web, which has devices or other host settings"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
