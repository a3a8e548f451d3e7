package featuregate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// RevertBlockers returns what an operator must do before Docker can manage the swarm again.
func RevertBlockers(table []Feature, s *store.Snapshot) []string {
	var blockers []string
	for _, f := range table {
		if f.Revert != BlocksRevert {
			continue
		}
		for _, object := range f.objects(s) {
			blockers = append(blockers, "remove "+object)
		}
	}
	slices.Sort(blockers)
	return blockers
}

// objects describes the stored objects that use f.
func (f *Feature) objects(s *store.Snapshot) []string {
	var found []string
	if f.Stored != nil {
		found = f.Stored(s)
	}
	for _, label := range state.Labels() {
		otherSetting := label.On != state.OnService && slices.Contains(f.Settings, label.Key)
		if otherSetting || slices.Contains(f.Labels, label.Key) {
			found = append(found, labelled(s, label)...)
		}
	}
	for _, key := range f.Settings {
		found = append(found, labelled(s, state.Label{Key: key, On: state.OnService})...)
	}
	for _, kind := range f.Kinds {
		for r := range s.ResourcesOf(kind) {
			if f.Describe == nil {
				found = append(found, fmt.Sprintf("resource %s of kind %s", store.NameOf(r), kind))
			} else if description := f.Describe(r); description != "" {
				found = append(found, description)
			}
		}
	}
	return found
}

func runningDeploys(s *store.Snapshot) []string {
	var found []string
	for r := range s.ResourcesOf(state.DeployKind) {
		if d, ok := state.DeployOf(r); ok && d.Phase != skep.StackDeploy_ENDED && d.Undoes == "" {
			found = append(found, fmt.Sprintf("the running deploy of stack %s with 'swarmctl stack cancel %[1]s', or wait for it", d.Stack))
		}
	}
	return found
}

// describeVolumeMove names a move that has not ended.
func describeVolumeMove(r *api.Resource) string {
	m, _ := state.VolumeMoveOf(r)
	const remedy = " with 'swarmctl volume cancel-move %[1]s', or wait for it"
	switch {
	case m.GetPhase() == skep.VolumeMove_ENDED:
	case m.GetStack() != "":
		return fmt.Sprintf("the move of stack %s"+remedy, m.Stack)
	case len(m.GetVolumes()) > 0:
		return fmt.Sprintf("the move of volume %s"+remedy, m.Volumes[0].Name)
	case len(m.GetServices()) > 0:
		return fmt.Sprintf("the move of service %s"+remedy, m.Services[0])
	}
	return ""
}

// describeBackups names the repository. Removing it needs the restores to have ended.
func describeBackups(r *api.Resource) string {
	if r.GetKind() != state.BackupKeysKind {
		return ""
	}
	return "the backup repository with 'swarmctl backup disable'"
}

// labelled describes the objects that carry a label.
func labelled(s *store.Snapshot, label state.Label) []string {
	var found []string
	add := func(o store.Object, a *api.Annotations) {
		if _, ok := a.GetLabels()[label.Key]; ok {
			found = append(found, fmt.Sprintf("label %s of %s %s", label.Key, label.On, cmp.Or(store.NameOf(o), o.GetId())))
		}
	}
	switch label.On {
	case state.OnService:
		for o := range s.Services.All() {
			add(o, o.GetSpec().GetAnnotations())
		}
	case state.OnTask:
		for o := range s.Tasks.All() {
			add(o, o.GetAnnotations())
		}
	case state.OnNode:
		for o := range s.Nodes.All() {
			add(o, o.GetSpec().GetAnnotations())
		}
	case state.OnNetwork:
		for o := range s.Networks.All() {
			add(o, o.GetSpec().GetAnnotations())
		}
	case state.OnSecretOrConfig:
		for o := range s.Secrets.All() {
			add(o, o.GetSpec().GetAnnotations())
		}
		for o := range s.Configs.All() {
			add(o, o.GetSpec().GetAnnotations())
		}
	case state.OnCluster:
		for o := range s.Clusters.All() {
			add(o, o.GetSpec().GetAnnotations())
		}
	case state.OnContainer: // follows a service label
	case state.OnEngine: // reported by an agent; an operator cannot remove it
	}
	return found
}

func describeReceiver(r *api.Resource) string {
	stored, _ := state.ReceiverOf(r)
	return fmt.Sprintf("the receiver %s with 'swarmctl notify rm %[1]s'", stored.GetReceiver().GetName())
}

func describeLogin(r *api.Resource) string {
	stored, _ := state.RegistryLoginOf(r)
	return fmt.Sprintf("the login for %s with 'swarmctl registry logout %[1]s'", stored.GetLogin().GetScope())
}

func describeUser(r *api.Resource) string {
	if r.GetKind() == state.UserAuthorityKind {
		return "" // it is deleted with the last user
	}
	user, _ := state.UserOf(r)
	return fmt.Sprintf("the user %s with 'swarmctl user rm %[1]s'", user.GetName())
}

func clusterVolumes(s *store.Snapshot) []string {
	var found []string
	for v := range s.Volumes.All() {
		found = append(found, "cluster volume "+store.NameOf(v))
	}
	return found
}

func processServices(s *store.Snapshot) []string {
	var found []string
	for service := range s.Services.All() {
		if runsProcess(service.GetSpec()) {
			found = append(found, "process service "+store.NameOf(service))
		}
	}
	return found
}

func shippedServices(s *store.Snapshot) []string {
	var found []string
	for service := range s.Services.All() {
		if state.UsesShippedImage(service.GetSpec().GetTask()) {
			found = append(found, "the shipped image of service "+store.NameOf(service)+": give it an image from a registry")
		}
	}
	return found
}

func runsProcess(spec *api.ServiceSpec) bool {
	return spec.GetTask().GetGeneric().GetKind() == model.ProcessKind
}

func loopbackServices(s *store.Snapshot) []string {
	var found []string
	for service := range s.Services.All() {
		if hasLoopbackPorts(service.GetSpec()) {
			found = append(found, fmt.Sprintf("the loopback ports of service %s, by deploying it with %s=false",
				store.NameOf(service), state.LoopbackLabel))
		}
	}
	return found
}

func hasLoopbackPorts(spec *api.ServiceSpec) bool {
	return spec.GetTask().GetContainer().GetLabels()[state.LoopbackPortsLabel] != ""
}

func hostSettingsServices(s *store.Snapshot) []string {
	var found []string
	for service := range s.Services.All() {
		if state.HasHostSettings(service.GetSpec().GetTask()) {
			found = append(found, "service "+store.NameOf(service)+", which has devices or other host settings")
		}
	}
	return found
}

func servicesWithLimits(s *store.Snapshot) []string {
	var found []string
	for service := range s.Services.All() {
		if keys := state.LimitsOf(service.GetSpec().GetTask()).Keys(); len(keys) > 0 {
			found = append(found, "service "+store.NameOf(service)+", which has "+strings.Join(keys, " and "))
		}
	}
	return found
}

func nodesWithoutEngine(s *store.Snapshot) []string {
	var found []string
	for n := range s.Nodes.All() {
		if model.RunsSwarmd(n) && !pair.MachineOf(s.Nodes.Get, n).Paired() {
			found = append(found, fmt.Sprintf("node %s, which has no Docker Engine", state.NodeName(n)))
		}
	}
	return found
}
