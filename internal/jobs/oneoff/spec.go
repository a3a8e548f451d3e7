package oneoff

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/hostsettings"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/model/template"
	"skep/store"
)

// jobSpec derives the job for a request. unique distinguishes its name.
func jobSpec(s *store.Snapshot, service *api.Service, r *skep.RunRequest, unique string) (*api.ServiceSpec, error) {
	for _, variable := range r.GetEnv() {
		if name, _, ok := strings.Cut(variable, "="); !ok || name == "" {
			return nil, model.Errorf(model.Invalid, "an environment variable lacks its name or value: use NAME=VALUE")
		}
	}
	from, name := proto.CloneOf(service.GetSpec()), store.NameOf(service)
	labels := only(from.GetAnnotations().GetLabels(), model.StackLabel, state.LocalDataLabel, state.DockerAPILabel)
	labels[state.OneOffLabel] = name
	task := from.GetTask()
	job := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: fmt.Sprintf("%.52s-run-%.6s", name, unique), Labels: labels},
		Task:        task,
		Networks:    from.GetNetworks(), // old clients still attach networks here
		Mode:        &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}},
	}
	task.Restart = &api.RestartPolicy{Condition: api.RestartPolicy_NONE}
	if limits := task.GetResources(); limits != nil && limits.GetLimits().GetMemoryBytes() == 0 {
		limits.SwapBytes = nil // a stored service may have this, to no effect, but a new one may not
	}
	for _, network := range slices.Concat(task.GetNetworks(), job.GetNetworks()) {
		network.Aliases, network.Addresses = nil, nil
	}
	replica := firstReplica(s, service)
	if replica.GetNodeId() != "" && hasLocalData(task) {
		constrain(task, "node.id=="+pair.PublicID(s.Nodes.Get, replica.GetNodeId()))
	}
	if c := task.GetContainer(); c != nil {
		// A caller that cannot attach reads the output from the log. This driver keeps binary data, and
		// with known limits the caller can tell whether the log has lost its beginning.
		task.LogDriver = &api.Driver{
			Name: "local", Options: map[string]string{"max-size": "100m", "max-file": "2", "compress": "false"},
		}
		settings := hostsettings.ForOneOff(task)
		err := adaptContainer(c, r, replica)
		state.SetHostSettings(c, settings)
		return job, err
	}
	return job, adaptProcess(task, r)
}

// only returns the labels with the given keys. Any other could make a proxy route to the task.
func only(labels map[string]string, keys ...string) map[string]string {
	kept := map[string]string{}
	for _, key := range keys {
		if value, ok := labels[key]; ok {
			kept[key] = value
		}
	}
	return kept
}

func hasLocalData(task *api.TaskSpec) bool {
	return slices.ContainsFunc(task.GetContainer().GetMounts(), func(m *api.Mount) bool {
		return m.GetSource() != "" && (m.GetType() == api.Mount_VOLUME || m.GetType() == api.Mount_BIND)
	})
}

func constrain(task *api.TaskSpec, constraint string) {
	task.Placement = cmp.Or(task.GetPlacement(), &api.Placement{})
	task.Placement.Constraints = append(task.Placement.Constraints, constraint)
}

// firstReplica returns the task whose data the job uses: the current one in the lowest slot that has
// a node. Without one, it stands in for slot 1, and volume claims decide the job's node.
func firstReplica(s *store.Snapshot, service *api.Service) *api.Task {
	var current []*api.Task
	for t := range s.TasksOf(service.GetId()) {
		if t.GetNodeId() != "" && model.Wanted(t.GetDesiredState()) {
			current = append(current, t)
		}
	}
	replica := &api.Task{ServiceId: service.GetId(), ServiceAnnotations: service.GetSpec().GetAnnotations(), Slot: 1}
	if len(current) > 0 {
		first := slices.MinFunc(current, func(a, b *api.Task) int {
			return cmp.Or(cmp.Compare(a.GetSlot(), b.GetSlot()), model.ByCreation(a, b))
		})
		replica.Id, replica.Slot, replica.NodeId = first.GetId(), first.GetSlot(), first.GetNodeId()
	}
	return replica
}

func adaptContainer(c *api.ContainerSpec, r *skep.RunRequest, replica *api.Task) error {
	if len(r.GetArgv()) > 0 {
		c.Args = r.GetArgv()
	}
	c.Env = withVariables(c.GetEnv(), r.GetEnv())
	c.Labels = only(c.GetLabels(), model.StackLabel, state.LimitsLabel)
	c.Healthcheck = &api.HealthConfig{Test: []string{"NONE"}} // also disables the image's
	c.Hostname = ""                                           // newer engines resolve it like an alias
	c.Tty, c.OpenStdin = false, false
	// Templates must name the replica's volumes, not new ones. The node fills in its own fields.
	data := template.New(replica, template.Node{
		ID: "{{.Node.ID}}", Hostname: "{{.Node.Hostname}}",
		Platform: template.Platform{Architecture: "{{.Node.Platform.Architecture}}", OS: "{{.Node.Platform.OS}}"},
	})
	expanded, err := data.Container(&api.ContainerSpec{Mounts: c.GetMounts()})
	if err != nil {
		return model.Errorf(model.Invalid, "expand the service's templates: %w", err)
	}
	c.Mounts = expanded.GetMounts()
	return nil
}

func adaptProcess(task *api.TaskSpec, r *skep.RunRequest) error {
	p, err := model.Process(task)
	if err != nil {
		return err
	}
	if p == nil {
		return model.Errorf(model.Precondition, "the service runs neither a container nor a process")
	}
	if argv := r.GetArgv(); len(argv) > 0 {
		p.Command, p.Args = argv[0], argv[1:]
	}
	p.Env, p.Health, p.StopDelay = withVariables(p.GetEnv(), r.GetEnv()), nil, nil
	return task.GetGeneric().GetPayload().MarshalFrom(p)
}

// withVariables returns env with the given variables added or replaced.
func withVariables(env, variables []string) []string {
	for _, variable := range variables {
		name, _, _ := strings.Cut(variable, "=")
		env = slices.DeleteFunc(env, func(have string) bool { return have == name || strings.HasPrefix(have, name+"=") })
		env = append(env, variable)
	}
	return env
}
