package deploysim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// The guest and the sidecar use the network of the owner. The owner and the site's backend have data, so an undo spares them.
const ownerName, guestName, sidecarName, backendName = "vpn", "app", "sidecar", "api"

// The worker listens on no port, and needs longer than the timeout of a deploy to finish its job.
const (
	workerName  = "worker"
	workerGrace = 30 * time.Minute
	workerStop  = timeout + time.Minute
)

// sidecarStop is long enough for the guest to use up its tries.
const sidecarStop = 40 * time.Second

// Edit names the kind of the new image of each service that a release changes or adds.
type Edit map[string]string

// RunShared runs up for an edit of a project with a shared network and a site. It does so once for each transaction, and
// kills the leader before that one.
func RunShared(edit Edit) error {
	for fatal, transactions := 0, 1; fatal <= transactions; fatal++ {
		s := newSharedScenario()
		err := s.try(func() {
			s.prepareShared(edit)
			n := 0
			s.dies = func() bool { n++; return n == fatal }
			id := s.submit(s.request)
			s.finish()
			if fatal == 0 {
				transactions = n
			}
			s.checkShared(id)
		})
		if err != nil {
			return fmt.Errorf("death before transaction %d: %w", fatal, err)
		}
	}
	return nil
}

func newSharedScenario() *scenario {
	s := &scenario{world: newWorld(shape{
		project: true, shared: true,
		names:     []string{ownerName, guestName, sidecarName, backendName, oldName, workerName},
		dependsOn: map[string]string{guestName: ownerName, sidecarName: ownerName, oldName: backendName},
	})}
	s.Do(s, func(tx *store.Tx) error { // only this node can apply host settings
		n, _ := tx.Nodes.Get("n1")
		return tx.Update(pair.WithRecord(n, pair.Record{Needs: pair.Needs{Met: state.NeedSet(state.NeedSwarmd)}}))
	})
	return s
}

// prepareShared deploys a release that works, and makes the edit the request.
func (s *scenario) prepareShared(edit Edit) {
	s.before = files{}
	for _, name := range s.names {
		if name != sidecarName {
			s.before[name] = service{image: goodImage + ":1", replicas: 1}
		}
	}
	s.submit(request{files: s.before, up: true})
	s.finish()
	s.idle(10 * time.Second)
	s.outage = 0
	s.request = request{files: maps.Clone(s.before), up: true, prune: true}
	for name, kind := range edit {
		s.request.files[name] = service{image: kind + ":2", replicas: 1}
	}
}

// checkShared checks the outcome and the specs, which depend only on the images.
func (s *scenario) checkShared(id string) {
	d := s.record(id)
	if s.request.files.work() {
		if d.Outcome != skep.StackDeploy_SUCCEEDED {
			s.Fatalf("%s has only working images, but is %s: %s", id, d.Outcome, d.Cause)
		}
		return
	}
	if undo := s.record(d.UndoId); d.Outcome != skep.StackDeploy_FAILED || undo.GetOutcome() != skep.StackDeploy_SUCCEEDED {
		s.Fatalf("%s is %s, and its undo is %s: %s", id, d.Outcome, undo.GetOutcome(), undo.GetCause())
	}
	if s.outage >= timeout {
		s.Fatalf("the site was broken for %v", s.outage)
	}
	want := maps.Clone(s.before)
	for _, name := range []string{ownerName, backendName} {
		if next := s.request.files[name]; works(next.image) {
			want[name] = next
		}
	}
	s.expect(want, s.names, "an undo that spares the data")
}

// addNetworkAndData gives a spec its part in the shared network, and its volume.
func addNetworkAndData(spec *api.ServiceSpec) {
	name, container := spec.Annotations.Name, spec.Task.GetContainer()
	if name == ownerName || name == backendName {
		container.Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: name, Target: "/data"}}
	}
	if name == workerName {
		container.StopGracePeriod = durationpb.New(workerGrace)
	}
	switch name {
	case ownerName:
		state.SetHostSettings(container, state.HostSettings{SharesNetwork: true})
	case guestName, sidecarName:
		state.SetHostSettings(container, state.HostSettings{NetworkOf: ownerName})
	default:
		return
	}
	spec.Endpoint = &api.EndpointSpec{Mode: api.EndpointSpec_DNSRR}
}

// joinNetworks does the work of package hostsettings: a guest starts once its owner runs, and stops with that task.
func (w *world) joinNetworks() {
	tasks := w.Tasks()
	for _, t := range tasks {
		if !model.Wanted(t.DesiredState) || model.Terminal(t.GetStatus().GetState()) {
			continue
		}
		if next := withNetwork(t, runningOwner(tasks)); next != nil {
			w.Do(w, func(tx *store.Tx) error { return tx.Update(next) })
		}
	}
}

// withNetwork returns a copy of a wanted task after its next step, or nil if it has none. owner may be nil.
func withNetwork(t, owner *api.Task) *api.Task {
	t = model.Shallow(t)
	isGuest := state.HostSettingsOf(t.Spec).NetworkOf != ""
	switch {
	case state.BlockedByHostSettings(t) && !isGuest:
		state.SetHostApplied(t)
	case state.BlockedByHostSettings(t) && owner != nil && t.DesiredState == api.TaskState_RUNNING:
		state.SetNetworkOwner(t, owner.Id)
		state.SetHostApplied(t)
	case state.NetworkOwner(t) != "" && state.NetworkOwner(t) != owner.GetId():
		state.SetStopped(t, state.Stop{Code: state.StopOwnerEnded, Name: ownerName})
	default:
		return nil
	}
	return t
}

func runningOwner(tasks []*api.Task) *api.Task {
	for _, t := range tasks {
		if t.GetServiceAnnotations().GetName() == ownerName && isRunning(t) && model.Wanted(t.DesiredState) {
			return t
		}
	}
	return nil
}

// stillStops reports whether a task that has to stop is still finishing its work.
func (w *world) stillStops(t *api.Task) bool {
	if !w.shared || !isRunning(t) {
		return false
	}
	if _, told := w.toldToStop[t.Id]; !told {
		w.toldToStop[t.Id] = w.Now()
	}
	takes := map[string]time.Duration{workerName: workerStop, sidecarName: sidecarStop}[t.GetServiceAnnotations().GetName()]
	return w.Now().Sub(w.toldToStop[t.Id]) < takes
}

// measureOutage adds a tick if the site is broken.
func (w *world) measureOutage() {
	if verdict.Judge(visit(w.Store.Read())).Row.Fails() {
		w.outage += tick
	}
}

func isRunning(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_RUNNING }

// lacksItsPort reports whether t is a task of the guest, and another task in its network has taken its port.
func (w *world) lacksItsPort(t *api.Task) bool {
	if t.GetServiceAnnotations().GetName() != guestName {
		return false
	}
	return slices.ContainsFunc(w.Tasks(), func(other *api.Task) bool {
		return isRunning(other) && kindOf(other.Spec.GetContainer().GetImage()) == greedyImage
	})
}
