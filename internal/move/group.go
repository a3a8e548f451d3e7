package move

import (
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// group is the data on one node that must move together, and its users.
type group struct {
	// volumes holds the sorted names, and the paths of bind mounts that have claims.
	volumes []string
	claims  []*skep.VolumeClaim
	// services holds the sorted names of the services with those claims, and of the jobs and pinned services that follow them.
	services []string
}

// claimsOn returns the claims that place tasks on a node. all comes from claims.List.
func claimsOn(all []*skep.VolumeClaim, nodeID string) []*skep.VolumeClaim {
	return slices.DeleteFunc(slices.Clone(all), func(c *skep.VolumeClaim) bool {
		return c.NodeId != nodeID || !claims.StateOf(c).Places()
	})
}

// groupOf returns the group of some volumes or ties. Two of them belong together if a replica or a job has both.
func groupOf(s *store.Snapshot, all []*skep.VolumeClaim, nodeID string, volumes ...string) group {
	claimed := claimsOn(all, nodeID)
	users := usersOf(s, claimed, nodeID)
	addTies(s, users, nodeID)
	inGroup, services := map[string]bool{}, map[string]bool{}
	for _, u := range claims.Sharing(slices.Collect(maps.Keys(users)), func(u user) []string { return users[u] }, volumes...) {
		services[u.service] = true
		for _, v := range users[u] {
			inGroup[v] = true
		}
	}
	claimed = slices.DeleteFunc(claimed, func(c *skep.VolumeClaim) bool { return !inGroup[c.Volume] })
	g := group{claims: claimed, services: slices.Sorted(maps.Keys(services))}
	for _, c := range claimed {
		g.volumes = append(g.volumes, c.Volume)
	}
	g.volumes = slices.Compact(g.volumes)
	return g
}

// user is a replica, or a whole job or pinned service if its slot is 0.
type user struct {
	service string
	slot    uint64
}

// usersOf returns the volumes of each user of the claims on a node.
func usersOf(s *store.Snapshot, claimed []*skep.VolumeClaim, nodeID string) map[user][]string {
	users := map[user][]string{}
	for _, c := range claimed {
		users[user{c.Service, c.Slot}] = append(users[user{c.Service, c.Slot}], c.Volume)
	}
	n, _ := s.Nodes.Get(nodeID)
	for svc := range s.Services.All() {
		spec := svc.GetSpec().GetTask()
		follows := svc.GetSpec().GetReplicatedJob() != nil && !state.IsOneOff(svc.GetSpec())
		if !follows || !model.MeetsConstraints(n, spec.GetPlacement()) {
			continue
		}
		job := user{service: store.NameOf(svc)}
		for _, c := range claimed {
			if claims.MountsVolume(&api.Task{ServiceId: svc.GetId(), Slot: 1, Spec: spec}, svc, c.Volume) {
				users[job] = append(users[job], c.Volume)
			}
		}
	}
	return users
}

// existing returns the services of g that have not been removed.
func (g group) existing(s *store.Snapshot) []*api.Service {
	var services []*api.Service
	for _, name := range g.services {
		if svc, exists := s.Services.Named(name); exists {
			services = append(services, svc)
		}
	}
	return services
}

// with returns g with some further services.
func (g group) with(services ...string) group {
	g.services = sortedSet(slices.Concat(g.services, services))
	return g
}

func byName(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) }

// tasksToStop returns the tasks that m stops, and whose containers may exist.
func tasksToStop(s *store.Snapshot, m *skep.VolumeMove) []*api.Task {
	tasks := tasksOn(s, m, m.From.NodeId)
	for _, t := range carriedTasks(s, m) {
		if !slices.Contains(tasks, t) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// carriedTasks returns the tasks of the single services that m carries, on any node but its destination. A task on a
// lost node counts only until it is told to stop.
func carriedTasks(s *store.Snapshot, m *skep.VolumeMove) (tasks []*api.Task) {
	for _, svc := range (group{services: m.Services}).existing(s) {
		if !m.CarriesServices || !placement.IsSingle(svc.Spec) {
			continue
		}
		for _, t := range slices.SortedFunc(s.TasksOf(svc.Id), model.ByCreation) {
			n, _ := s.Nodes.Get(t.NodeId)
			isElsewhere := t.NodeId != "" && t.NodeId != m.To.NodeId
			if isElsewhere && holdsRoom(t) && (wanted(t) || !model.NodeLost(n)) {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

// tasksOn returns the tasks on a node that mount a volume of m, and whose containers may exist.
func tasksOn(s *store.Snapshot, m *skep.VolumeMove, nodeID string) []*api.Task {
	return slices.DeleteFunc(slices.SortedFunc(s.TasksOn(nodeID), model.ByCreation), func(t *api.Task) bool {
		return !holdsRoom(t) || claims.MovedVolume(s, m, t) == ""
	})
}

func wanted(t *api.Task) bool { return model.Wanted(t.GetDesiredState()) }

func holdsRoom(t *api.Task) bool { return model.HoldsResources(t.GetStatus().GetState()) }
