package site

import (
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// These bound the work of a round, and the size of the stored findings.
const maxServices, maxSites, maxListed = 1000, 500, 8

// Service is a service with what there is to check of it.
type Service struct {
	*api.Service
	// Tasks are the running ones, oldest first.
	Tasks []*api.Task
	Sites []Site
	// RoutedPorts are those to which Traefik sends requests.
	RoutedPorts []uint32

	labels settings
}

// Services returns the services that publish a port or have a router, by name.
func Services(s *store.Snapshot) []Service {
	var all []Service
	for stored := range s.Services.All() {
		if svc, checked := ServiceOf(s, stored); checked {
			all = append(all, svc)
		}
	}
	slices.SortFunc(all, func(a, b Service) int { return strings.Compare(a.Name(), b.Name()) })
	all = all[:min(len(all), maxServices)]
	room := maxSites
	for i := range all {
		all[i].Sites = all[i].Sites[:min(len(all[i].Sites), room)]
		room -= len(all[i].Sites)
	}
	return all
}

// ServiceOf returns what there is to check of a service, and false if that is nothing. stored may be nil.
func ServiceOf(s *store.Snapshot, stored *api.Service) (Service, bool) {
	spec := stored.GetSpec()
	if spec.GetTask().GetContainer() == nil || model.Job(spec) || state.SiteCheckOff(spec) {
		return Service{}, false
	}
	svc := Service{Service: stored, labels: settingsOf(spec.GetAnnotations().GetLabels())}
	svc.Sites = svc.labels.sites()
	for i := range svc.Sites {
		svc.Sites[i].Check = state.SiteCheckPath(spec)
	}
	if !RunsTraefik(spec.GetTask()) { // its own routers redirect, or lead to its dashboard
		svc.RoutedPorts = svc.labels.routedPorts()
	}
	if len(svc.Sites)+len(svc.RoutedPorts)+len(targetPorts(spec.GetEndpoint().GetPorts())) == 0 {
		return Service{}, false
	}
	svc.Tasks = RunningTasks(s, stored)
	return svc, true
}

// Hosts returns the hosts that a service's routers name.
func Hosts(spec *api.ServiceSpec) (hosts []string) {
	for _, site := range settingsOf(spec.GetAnnotations().GetLabels()).sites() {
		hosts = append(hosts, site.Host)
	}
	return hosts
}

// Name returns the name of the service.
func (svc Service) Name() string { return store.NameOf(svc.Service) }

// Stopped reports whether the service is scaled to zero, or stopped with its stack.
func (svc Service) Stopped() bool { return stopped(svc.Service) }

func stopped(svc *api.Service) bool {
	replicated := svc.GetSpec().GetReplicated()
	return state.StackStopped(svc.GetSpec()) || replicated != nil && replicated.GetReplicas() == 0
}

// RunningTasks returns the wanted tasks of svc that run, oldest first.
func RunningTasks(s *store.Snapshot, svc *api.Service) []*api.Task {
	var tasks []*api.Task
	for t := range s.TasksOf(svc.GetId()) {
		node, _ := s.Nodes.Get(t.GetNodeId())
		if t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.GetDesiredState()) && !model.NodeLost(node) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, model.ByCreation)
	return tasks
}

// ChangedAt returns when the service last changed or started a task, or one of its proxies started.
func (svc Service) ChangedAt(proxies []Proxy) time.Time {
	times := []time.Time{svc.GetMeta().GetUpdatedAt().AsTime()}
	for _, t := range svc.Tasks {
		times = append(times, model.StateChangedAt(t))
	}
	for _, p := range EachTask(proxies) {
		times = append(times, model.StateChangedAt(p.Task))
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// targetPorts returns the ports in a container that are published for TCP.
func targetPorts(published []*api.PortConfig) []uint32 {
	var ports []uint32
	for _, p := range published {
		if p.GetProtocol() == api.PortConfig_TCP {
			ports = append(ports, p.GetTargetPort())
		}
	}
	return ports
}
