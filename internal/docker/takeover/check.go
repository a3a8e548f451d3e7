package takeover

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/client/pkg/versions"

	"skep/api"
	"skep/internal/engine/enginesafe"
	"skep/internal/engine/localengine"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// The range of Docker major versions whose managers are known to work.
const oldestDocker, newestDocker = 20, 29

// Report is the result of a check.
type Report struct {
	// Summary counts the objects that were converted.
	Summary string
	// Blockers prevent a takeover. Restarts are the tasks that it would stop or start.
	Blockers, Warnings, Restarts []string
	// Notes say what to change around the swarm.
	Notes []string
	// JoinAddr and JoinToken let swarmd join the checked engine as a manager.
	JoinAddr, JoinToken string
}

func (r *Report) block(format string, args ...any) {
	r.Blockers = append(r.Blockers, fmt.Sprintf(format, args...))
}

func (r *Report) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// site is what a check knows beyond the swarm's objects.
type site struct {
	// engineID, socket and authorization describe the local engine.
	engineID, socket string
	authorization    []string

	ignoreAuthorization bool
}

// Check predicts the effects of a takeover and changes nothing. local is the Docker API of the same
// engine. With ignoreAuthorization, authorization plugins cause a warning instead of a blocker.
func (e *Engine) Check(ctx context.Context, local *localengine.Engine, ignoreAuthorization bool) (Report, error) {
	objects, err := e.objects(ctx)
	if err != nil {
		return Report{}, err
	}
	r, err := check(objects, site{
		engineID: e.info.Swarm.NodeID, socket: local.Socket(),
		authorization: e.info.Plugins.Authorization, ignoreAuthorization: ignoreAuthorization,
	})
	if err != nil {
		return Report{}, err
	}
	containers, err := local.Containers(ctx)
	if err != nil { // an authorization plugin may deny the request
		r.warn("containers that mount the Docker socket were not checked: %v", err)
	}
	r.checkContainers(containers, local.Socket())
	r.Notes = clientNotes()
	return r, nil
}

func check(objects *api.StoreSnapshot, at site) (Report, error) {
	scratch, err := convert(objects)
	if err != nil {
		return Report{}, fmt.Errorf("convert the swarm's state: %w", err)
	}
	s := scratch.Read()
	self, _ := s.Nodes.Get(at.engineID)
	r := Report{JoinAddr: self.GetManagerStatus().GetAddr(), Summary: fmt.Sprintf("nodes: %d, services: %d, tasks: %d, networks: %d, secrets: %d, configs: %d",
		s.Nodes.Len(), s.Services.Len(), s.Tasks.Len(), s.Networks.Len(), s.Secrets.Len(), s.Configs.Len())}
	r.checkNodes(s)
	r.checkObjects(s)
	for _, engine := range dockerManagers(s) {
		plugins := at.authorization // more recent than the node's description
		if engine != self {
			plugins = pair.MachineOf(s.Nodes.Get, engine).AuthorizationPlugins()
		}
		r.checkAuthorization(nameOf(engine), plugins, at.ignoreAuthorization)
		tasks := socketTasks(s, engine, at.socket)
		for _, t := range tasks {
			r.Restarts = append(r.Restarts, describeRestart(t))
		}
		r.Blockers = append(r.Blockers, pauseBlockers(engine, tasks)...)
	}
	after, err := elect(s)
	if err != nil {
		r.block("Skep's control loops fail on this state: %v", err)
	}
	r.compare(s, after)
	slices.Sort(r.Blockers)
	slices.Sort(r.Warnings)
	slices.Sort(r.Restarts)
	return r, nil
}

// convert loads objects into an in-memory store the way a received snapshot is loaded.
func convert(objects *api.StoreSnapshot) (*store.Store, error) {
	state, err := store.Import(objects)
	if err != nil {
		return nil, err
	}
	var saved bytes.Buffer
	if _, err := state.WriteTo(&saved); err != nil {
		return nil, err
	}
	scratch := store.NewLocal(store.Config{})
	return scratch, scratch.Restore(&saved)
}

func (r *Report) checkNodes(s *store.Snapshot) {
	for n := range s.Nodes.All() {
		switch m := n.GetManagerStatus(); {
		case m != nil && m.GetReachability() != api.RaftMemberStatus_REACHABLE:
			r.block("manager %s is unreachable, so another member could cost the quorum: start or demote it", nameOf(n))
		case n.GetRole() != n.GetSpec().GetDesiredRole():
			r.block("node %s is changing its role: wait until it has", nameOf(n))
		case isDown(n):
			r.warn("node %s is down: unless it returns before the takeover finishes, it must join again", nameOf(n))
		}
	}
	managers := dockerManagers(s)
	for _, n := range managers {
		r.checkVersion(n)
	}
	if len(managers) == 1 {
		r.warn("with one manager the trial quorum is two of two: the swarm accepts no changes while swarmd or dockerd is stopped; if swarmd is lost, run 'docker swarm init --force-new-cluster', which restarts its containers")
	}
}

func (r *Report) checkVersion(manager *api.Node) {
	name, version := nameOf(manager), manager.GetDescription().GetEngine().GetEngineVersion()
	first, _, _ := strings.Cut(version, ".")
	switch major, err := strconv.Atoi(first); {
	case corruptsSnapshots(version):
		r.block("manager %s runs Docker %s, which corrupts a large raft snapshot or crashes when a manager joins: "+
			"upgrade it to 29.5 or later", name, version)
	case err != nil || major > newestDocker:
		r.warn("manager %s runs Docker %s, which is untested", name, version)
	case major < oldestDocker:
		r.block("manager %s runs Docker %s: upgrade it to 20.10 or later", name, version)
	}
}

// corruptsSnapshots reports whether a Docker version damages a raft snapshot over 4 MiB while sending
// it (moby/swarmkit#3231). A trial makes the leader send one, and any manager may be the leader.
func corruptsSnapshots(version string) bool {
	return versions.GreaterThanOrEqualTo(version, "29.1") && versions.LessThan(version, "29.5")
}

func (r *Report) checkObjects(s *store.Snapshot) {
	for c := range s.Clusters.All() {
		r.JoinToken = c.GetRootCa().GetJoinTokens().GetManager()
		if c.GetFips() {
			r.block("the swarm requires FIPS mode, which Skep does not support")
		}
		if c.GetRootCa().GetRootRotation() != nil {
			r.block("a root CA rotation is in progress: wait until it completes")
		}
		if c.GetSpec().GetEncryptionConfig().GetAutoLockManagers() {
			r.warn("autolock is on: swarmd needs the swarm's unlock key to restart")
		}
	}
	for v := range s.Volumes.All() {
		r.block("cluster volume %s cannot be taken over", store.NameOf(v))
	}
	for service := range s.Services.All() {
		if err := model.CheckService(service.GetSpec()); err != nil {
			r.warn("service %s keeps running, but its next update must correct this: %v", store.NameOf(service), err)
		}
		for _, warning := range model.ServiceWarnings(service.GetSpec()) {
			r.warn("service %s: %s", store.NameOf(service), warning)
		}
	}
	for n := range s.Networks.All() {
		if problem := enginesafe.NetworkProblem(n); problem != "" {
			r.warn("%s", problem)
		}
		if err := model.CheckNetwork(n.GetSpec()); err != nil && n.GetSpec().GetAnnotations().GetLabels()[model.PredefinedLabel] == "" {
			r.warn("network %s is kept, but Skep would refuse to create it: %v", store.NameOf(n), err)
		}
	}
}
