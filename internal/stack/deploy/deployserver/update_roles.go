package deployserver

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/service/stopdelay"
	"skep/internal/sites/readiness"
	"skep/internal/sites/site"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/infrastructure"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file decides what an unattended update of a stack with data does with each service.

// role is when a service is stopped, and when it runs again.
type role int

const (
	untouched    role = iota // it is neither stopped nor held, and a return of the data leaves it alone
	keepsRunning             // it keeps running during the backup, as a database with a dump does
	startsFirst              // it is stopped for the backup, and runs while the sites are judged
	deferred                 // it is stopped for the backup, and starts only after the sites have passed
)

// member is what decides the role of a service.
type member struct {
	name string
	// updated is set if it gets a new image, and stoppable if it runs and does not end by itself.
	updated, stoppable bool
	// stoppedByOwner is set if it was stopped before the update. Its spec says so, and every write of the update keeps that.
	stoppedByOwner bool
	// infrastructure is set for the proxy, the backups' storage, and their helpers.
	infrastructure bool
	hasSite        bool
	dumps          bool
	// database is set if it listens on the port of one. savesOnExit is set if its files may lag behind until it stops.
	database, savesOnExit bool
	// needed is set for a service with a site, a one-shot job, their dependencies, and the servers that a site calls. In a
	// stack without a site, it is set for every service.
	needed bool
	// mayListen is set unless it is known to have no open port.
	mayListen bool
	// client is set if the service shares its image with, or depends on, a site's service or a service that a site needs. A
	// queue consumer that uses the site's database is an example.
	client bool
}

// role is the rule table. The first row that matches decides. risk completes a sentence about the service if it may
// acknowledge a write after the backup, although the visitors are held.
func (m member) role() (_ role, risk string) {
	onlyServesOthers := m.database && !m.hasSite
	switch {
	case m.infrastructure:
		return untouched, ""
	case m.stoppedByOwner:
		return deferred, ""
	case m.dumps && onlyServesOthers:
		return keepsRunning, ""
	case m.dumps:
		return keepsRunning, "kept running for its dump, and may have written since"
	case onlyServesOthers && !m.updated && !m.savesOnExit: // its restart would only prolong the wait, or empty a cache
		return keepsRunning, ""
	case m.needed, m.database:
		return startsFirst, ""
	case !m.mayListen, m.client:
		return deferred, ""
	case m.hasSite:
		return startsFirst, ""
	}
	// Many files lack depends_on, so the site may need it. But it may also take work from outside.
	return startsFirst, "ran although no site depends on it, and may have written"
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
		role, risk := m.role()
		if role == untouched {
			u.Untouched = append(u.Untouched, m.name)
		}
		if role == deferred {
			stages.Deferred = append(stages.Deferred, m.name)
		}
		if role >= startsFirst && m.stoppable {
			u.Stopped = append(u.Stopped, m.name)
		}
		if risk != "" {
			u.ReturnObstacle = "service " + m.name + " " + risk
		}
	}
	if len(stages.Sites) == 0 {
		u.ReturnObstacle = "the stack has no site that shows whether a version has served"
	}
}

// membersOf returns the facts about the services of a stack. The measured facts, such as sites and open ports, come from the
// draft record of the update's deploy.
func membersOf(s *store.Snapshot, draft *skep.StackDeploy, r *apply.Request) (members []member) {
	order := depends.Of(s, draft.Stack)
	var sites, oneShots []string
	for _, st := range draft.Sites {
		sites = append(sites, st.Service)
	}
	for _, service := range r.Services {
		if service.AwaitedToComplete || model.Job(service.Spec) && !state.Scheduled(service.Spec) {
			oneShots = append(oneShots, service.Spec.Annotations.Name)
		}
	}
	behindSites := withCalled(s, draft, order, sites)
	needed := slices.Concat(behindSites, order.WithDependencies(oneShots))
	shared, stoppable := infrastructure.Of(s, draft.Stack, order), resumableServices(s, draft.Stack)

	for _, spec := range r.Specs() {
		name := spec.Annotations.Name
		m := member{
			name: name, updated: slices.Contains(draft.Unattended.Updated, name), stoppable: slices.Contains(stoppable, name),
			stoppedByOwner: state.StackStopped(spec),
			infrastructure: slices.Contains(shared, name),
			hasSite:        hasRoute(spec),
			dumps:          hasDump(spec),
			needed:         len(sites) == 0 || slices.Contains(needed, name),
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

// withCalled returns the named services, all that they depend on, and the servers whose names are in their settings.
func withCalled(s *store.Snapshot, draft *skep.StackDeploy, order depends.Graph, names []string) []string {
	names = order.WithDependencies(names)
	for i := 0; i < len(names); i++ {
		caller, exists := s.Services.Named(names[i])
		for _, name := range draft.Listening {
			server, _ := s.Services.Named(name)
			if !exists || server == nil || slices.Contains(names, name) {
				continue
			}
			if slices.ContainsFunc(site.Networks(s, server), func(network string) bool { return site.Calls(s, caller, server, network) }) {
				names = order.WithDependencies(append(names, name))
			}
		}
	}
	return names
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
