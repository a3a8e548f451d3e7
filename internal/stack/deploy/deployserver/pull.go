package deployserver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// A new service that needs the port, the volume, or the CPU and memory of a pruned service can be created only after the
// pruning. To keep the outage short, the leader first pulls the new image with a one-off job on each node. The task of such
// a job is prepared and never started.

const (
	// pullCommand marks a pull job. No image has it, so nothing runs even if an older leader starts the task.
	pullCommand = "/skep-pull-only"
	// maxPullNodes limits the nodes that pull ahead for one service.
	maxPullNodes = 10
)

// pullAhead returns the selected services that have to wait for their image. If a node cannot get one, the error
// is a [deploy.PullError].
func (r *run) pullAhead(ctx context.Context, options *skep.StackOptions) (pulling []string, _ error) {
	if r.record.Undoes != "" {
		return nil, nil // an undo writes every service, whatever happens
	}
	d := r.leader.planner.NewDeployment(r.request.With(options), r.leader.planner.Store)
	var needRoom []string
	for i, s := range r.request.Services {
		name := s.Spec.Annotations.Name
		if !slices.Contains(options.Services, name) || d.SkipsOneShot(s) {
			continue
		}
		needsRoom := r.record.Services[i].NeedsRoom
		if needsRoom {
			needRoom = append(needRoom, name)
		}
		pulled, err := r.pull(ctx, s.Spec, d.DisplacedNodes(s, needsRoom))
		if err != nil {
			return nil, err
		}
		if !pulled {
			pulling = append(pulling, name)
		}
	}
	if slices.ContainsFunc(needRoom, func(name string) bool { return slices.Contains(pulling, name) }) {
		pulling = append(pulling, needRoom...) // one pruning makes room for them all
	}
	return pulling, nil
}

// pull reports whether the nodes that can run the service have finished pulling its image. The nodes in inUse are those on
// which the service displaces a running task, and a failed pull there is an error. A failure on another node is tolerated,
// unless all nodes fail, because an image that was built on one node cannot be pulled.
func (r *run) pull(ctx context.Context, spec *api.ServiceSpec, inUse map[string]bool) (bool, error) {
	if len(inUse) == 0 || spec.GetTask().GetContainer() == nil {
		return true, nil
	}
	s, name := r.leader.planner.Store.Read(), spec.Annotations.Name
	nodes := apply.NodesFor(s, spec)
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { return inUse[n.Id] })
	if placement.IsSingle(spec) && len(others) < len(nodes) { // it joins its project, or takes the place of the displaced task
		machines := placement.New(s, claims.NewIndex(s)).Machines(spec.Annotations.Labels[model.StackLabel])
		others = slices.DeleteFunc(others, func(n *api.Node) bool {
			return !slices.ContainsFunc(machines, func(m *skep.ServiceMachine) bool { return m.NodeId == n.Id })
		})
	}
	nodes = append(slices.DeleteFunc(nodes, func(n *api.Node) bool { return !inUse[n.Id] }), others...)
	nodes = nodes[:min(len(nodes), maxPullNodes)]
	prepared, rejected := 0, 0
	for _, n := range nodes {
		t, err := r.leader.pullTask(ctx, pullSpec(s, pullPrefix(r.record.Id, name)+shortHash(n.Id), spec, n))
		switch reached := t.GetStatus().GetState(); {
		case err != nil:
			return false, lookup.ErrorOf(store.KindService, name, err)
		case reached == api.TaskState_READY:
			prepared++
		case reached == api.TaskState_REJECTED:
			if rejected++; inUse[n.Id] || rejected == len(nodes) {
				return false, model.Errorf(model.Precondition, "%w", &deploy.PullError{
					Service: name, Image: spec.GetTask().GetContainer().GetImage(), Node: state.NodeName(n), Cause: state.ErrorOf(t),
				})
			}
		}
	}
	return prepared+rejected == len(nodes), nil
}

// pullTask creates a pull job unless it exists, and returns its task, or nil if there is none yet.
func (l *Leader) pullTask(ctx context.Context, spec *api.ServiceSpec) (*api.Task, error) {
	s, control := l.planner.Store.Read(), l.planner.Control(l.planner.Store)
	job, exists := s.Services.Named(spec.Annotations.Name)
	if !exists {
		_, err := control.CreateService(ctx, &api.CreateServiceRequest{Spec: spec})
		return nil, err
	}
	for t := range s.TasksOf(job.Id) {
		if lookup.Live(t) || t.GetStatus().GetState() == api.TaskState_REJECTED {
			return t, nil
		}
		// A one-off task is not replaced after an eviction, so the next attempt creates the job again.
		_, err := control.RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: job.Id})
		return nil, lookup.IgnoreNotFound(err)
	}
	return nil, nil
}

// pullSpec returns a job that has nothing of a service but its image and registry login.
func pullSpec(s *store.Snapshot, name string, of *api.ServiceSpec, n *api.Node) *api.ServiceSpec {
	current, _ := s.Services.Named(of.Annotations.Name)
	container := of.GetTask().GetContainer()
	login := container.GetPullOptions()
	if earlier := current.GetSpec().GetTask().GetContainer(); state.RepositoryOf(earlier.GetImage()) == state.RepositoryOf(container.Image) {
		login = cmp.Or(login, earlier.GetPullOptions())
	}
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: map[string]string{
			model.StackLabel: of.Annotations.Labels[model.StackLabel], state.OneOffLabel: of.Annotations.Name, state.HeldLabel: "true",
		}},
		Mode: &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}},
		Task: &api.TaskSpec{
			Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{
				Image: container.Image, PullOptions: proto.CloneOf(login), Command: []string{pullCommand},
			}},
			Restart:   &api.RestartPolicy{Condition: api.RestartPolicy_NONE},
			Placement: &api.Placement{Constraints: []string{"node.id==" + pair.PublicID(s.Nodes.Get, n.Id)}},
		},
	}
}

// pullPrefix begins the names of the jobs with which a deploy or a preparation pulls the image of a service.
func pullPrefix(id, service string) string {
	return fmt.Sprintf("%.40s-pull-%s", service, shortHash(id+"\n"+service))
}

func shortHash(text string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(text))) }

// withoutServices returns options that leave some of the selected services for a later request.
func (r *run) withoutServices(options *skep.StackOptions, names []string) *skep.StackOptions {
	options = proto.CloneOf(options)
	options.Services = slices.DeleteFunc(options.Services, func(name string) bool { return slices.Contains(names, name) })
	for _, s := range r.record.Services {
		if slices.Contains(names, s.Name) {
			delete(options.Revisions, s.Name)
			options.PruneRest = options.PruneRest && !s.NeedsRoom
		}
	}
	return options
}

// removePulls removes the pull jobs for which no deploy waits any more. current, which may be nil, is a record that
// is about to be stored.
func (l *Leader) removePulls(ctx context.Context, current *skep.StackDeploy) error {
	s := l.planner.Store.Read()
	var jobs []*api.Service
	for v := range s.Services.All() {
		if state.IsOneOff(v.Spec) && slices.Equal(v.Spec.GetTask().GetContainer().GetCommand(), []string{pullCommand}) {
			jobs = append(jobs, v)
		}
	}
	if len(jobs) == 0 {
		return nil
	}
	for _, d := range collection.Deploys().All(s) {
		if d.Stack == current.GetStack() && d.Id == current.GetId() {
			d = current
		}
		if deploy.Decided(d) {
			continue
		}
		for _, service := range deploy.Unwritten(d) {
			jobs = slices.DeleteFunc(jobs, func(v *api.Service) bool { return strings.HasPrefix(store.NameOf(v), pullPrefix(d.Id, service)) })
		}
	}
	for _, job := range jobs {
		_, err := l.planner.Control(l.planner.Store).RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: job.Id})
		if lookup.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return nil
}
