package leader

import (
	"slices"
	"strconv"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/sites/readiness"
	"skep/internal/sites/site"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/state"
	"skep/internal/workload/depends"
	"skep/internal/workload/stopdelay"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file decides what an unattended update of a stack with data does with each service.

// role is when a service is stopped, and when it runs again.
type role int

const (
	untouched    role = iota // it is neither stopped nor held, and a return of the data leaves it alone
	keepsRunning             // it runs during the backup, when nothing can reach it
	startsFirst              // it is stopped for the backup, and runs while the sites are judged
	deferred                 // it is stopped until the sites have passed
)

// member is what decides the role of a service.
type member struct {
	name string
	// updated is set if it gets a new image, and stoppable if it runs and does not end by itself.
	updated, stoppable bool
	// infrastructure is set for the proxy, the backups' storage, and what that storage depends on.
	infrastructure bool
	hasSite        bool
	dumps          bool
	// database is set if it listens on the port of one. savesOnExit is set if its files may lag behind until it stops.
	database, savesOnExit bool
	// declared is set if a site or a one-shot job depends on it, or it is one. Without a site, it is set for all.
	declared bool
	// mayListen is set unless it is known to have no open port.
	mayListen bool
	// client is set if it has the image of a site or of one of its dependencies, or itself depends on one of those.
	client bool
}

// role is the rule table. The first row that matches decides.
func (m member) role() role {
	switch {
	case m.infrastructure:
		return untouched
	case m.dumps:
		return keepsRunning
	case m.database && !m.updated && !m.savesOnExit: // its restart would only prolong the wait, or empty a cache
		return keepsRunning
	case m.declared, m.database:
		return startsFirst
	case m.mayListen && !m.client: // many files lack depends_on
		return startsFirst
	}
	return deferred
}

// writesDuringBackup reports whether m runs for the sake of its dump, although it is no mere database.
func (m member) writesDuringBackup() bool {
	return m.role() == keepsRunning && !m.database && (m.hasSite || !m.declared && !m.mayListen)
}

// assignRoles stores the roles in the record of an update, and whether they rule out a return of the data.
func assignRoles(u *skep.UnattendedUpdate, members []member) {
	if slices.ContainsFunc(members, func(m member) bool { return m.infrastructure && m.updated }) {
		u.ReturnObstacle = "the proxy or the backups' storage was updated, so the stack kept running during its backup"
		return
	}
	stages := u.Draft.Unattended
	stages.Held = true
	for _, m := range members {
		role := m.role()
		if role == untouched {
			u.Untouched = append(u.Untouched, m.name)
		}
		if role == deferred {
			stages.Deferred = append(stages.Deferred, m.name)
		}
		if role >= startsFirst && m.stoppable {
			u.Stopped = append(u.Stopped, m.name)
		}
		if m.writesDuringBackup() {
			u.ReturnObstacle = "service " + m.name + " kept running for its dump, and may have written since"
		}
	}
	if len(stages.Sites) == 0 {
		u.ReturnObstacle = "the stack has no site that shows whether a version has served"
	}
}

// membersOf returns the facts about the services of a stack. draft has those that were measured.
func membersOf(s *store.Snapshot, draft *skep.StackDeploy, r *apply.Request) (members []member) {
	order := depends.Of(s, draft.Stack)
	var sites, oneShots, storage []string
	for _, st := range draft.Sites {
		sites = append(sites, st.Service)
	}
	for _, service := range r.Services {
		name := service.Spec.Annotations.Name
		if service.AwaitedToComplete || model.Job(service.Spec) && !state.Scheduled(service.Spec) {
			oneShots = append(oneShots, name)
		}
		if storesBackups(s, service.Spec) {
			storage = append(storage, name)
		}
	}
	behindSites, declared := order.WithDependencies(sites), order.WithDependencies(slices.Concat(sites, oneShots))
	storage = order.WithDependencies(storage)
	stoppable := resumableServices(s, draft.Stack)

	for _, spec := range r.Specs() {
		name := spec.Annotations.Name
		m := member{
			name: name, updated: slices.Contains(draft.Unattended.Updated, name), stoppable: slices.Contains(stoppable, name),
			infrastructure: site.RunsTraefik(spec.Task) || slices.Contains(storage, name),
			hasSite:        hasRoute(spec),
			dumps:          hasDump(spec),
			declared:       len(sites) == 0 || slices.Contains(declared, name),
			mayListen:      !model.Job(spec) && !slices.Contains(draft.Portless, name),
		}
		for _, port := range deploy.ServiceOf(draft, name).GetUsualPorts() {
			m.database = m.database || site.DatabaseOn(port) != ""
			m.savesOnExit = m.savesOnExit || port == redisPort && len(readiness.DataMounts(spec.Task)) > 0
		}
		m.client = slices.ContainsFunc(r.Specs(), func(other *api.ServiceSpec) bool {
			related := imageOf(other.Task) == imageOf(spec.Task) || slices.Contains(order.Needed(name), other.Annotations.Name)
			return related && slices.Contains(behindSites, other.Annotations.Name)
		})
		members = append(members, m)
	}
	return members
}

// redisPort is that of a database which by default acknowledges a write minutes before it saves it.
const redisPort = 6379

func hasRoute(spec *api.ServiceSpec) bool {
	return stopdelay.RoutedByTraefik(spec.GetAnnotations().GetLabels())
}

func hasDump(spec *api.ServiceSpec) bool {
	labels := spec.Annotations.Labels
	return state.BackupCommand(labels) != nil && labels[state.BackupLabel] != state.BackupOff && !model.Job(spec)
}

// storesBackups reports whether a service has the host or publishes the port that the location of the repository names.
func storesBackups(s *store.Snapshot, spec *api.ServiceSpec) bool {
	keys, _ := collection.BackupKeys().Get(s, state.BackupKeysKind)
	host, port := restic.Server(keys.GetRepository())
	if slices.Contains(site.Hosts(spec), host) {
		return true
	}
	for _, p := range spec.GetEndpoint().GetPorts() {
		if strconv.Itoa(int(p.PublishedPort)) == port {
			return true
		}
	}
	loopback, _ := state.ParseLoopbackPorts(spec.Task.GetContainer().GetLabels()[state.LoopbackPortsLabel]) // it fails without any
	return slices.ContainsFunc(loopback, func(p state.LoopbackPort) bool { return strconv.Itoa(int(p.Listen.Port())) == port })
}
