package sim_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/network/ingress"
	"skep/model"
	"skep/store"
)

// route shows the engines what became of a task. One that failed is taken to have run for a moment.
func (s *scenario) route(before *api.Task) {
	t, _ := s.Store.Read().Tasks.Get(before.GetId())
	was, is := before.GetStatus().GetState(), t.GetStatus().GetState()
	if was != is && (is == api.TaskState_RUNNING || is == api.TaskState_FAILED) {
		s.mesh.Add(t)
	}
	if t == nil || model.Terminal(is) {
		s.mesh.Remove(before.GetId())
	}
	s.wasClosed = s.wasClosed || !s.mesh.Open(8080)
}

// expectPort checks that port 8080 is open, and that it reaches the given target in n running tasks. Tasks
// share the traffic only if they share a virtual IP.
func (s *scenario) expectPort(target uint32, n int) {
	s.t.Helper()
	s.check(s.mesh.Open(8080), "port 8080 is closed")
	ips := map[string]int{}
	for _, t := range s.Tasks() {
		if ports := t.GetEndpoint().GetPorts(); t.GetStatus().GetState() == api.TaskState_RUNNING && len(ports) > 0 {
			s.check(ports[0].GetTargetPort() == target, "task %s has the ports %v", t.GetId(), ports)
			ips[t.GetEndpoint().GetVirtualIps()[0].GetAddr()]++
		}
	}
	for _, got := range ips {
		s.check(len(ips) == 1 && got == n, "got the virtual IPs %v, want one with %d tasks", ips, n)
	}
}

const meshCluster = "network in subnet=10.0.0.0/24 ingress; node a network=overlay; node b network=overlay;" +
	"service web image=1 port=ingress:8080:80 "

func TestPortStaysOpenWhileItsEntryChanges(t *testing.T) {
	const retarget = "service web port=none port=ingress:8080:81"
	for name, c := range map[string]struct {
		options, steps string // steps are separated by "|"
		target         uint32
		tasks          int
	}{
		"stop-first":    {"replicas=3", retarget, 81, 3},
		"start-first":   {"update.order=start-first", retarget, 81, 1},
		"global":        {"mode=global", retarget, 81, 2},
		"twice":         {"replicas=2", retarget + "|service web port=none port=ingress:8080:82", 82, 2},
		"later update":  {"replicas=2", retarget + "|service web image=2|service web replicas=3", 81, 3},
		"rollback":      {"replicas=2", retarget + "|rollback web", 80, 2},
		"early return":  {"replicas=3", retarget + " update.delay=1h|rollback web", 80, 3},
		"superseded":    {"replicas=3", retarget + " update.delay=1h|service web port=none port=ingress:8080:80 update.delay=0s", 80, 3},
		"paused":        {"replicas=3", retarget + " update.delay=40s|pause web|lead|resume web||", 81, 3},
		"leader change": {"replicas=3", retarget + " update.delay=1h|lead|rollback web; settle; lead", 80, 3},
		"name":          {"replicas=2", "service web port=none port=ingress:8080:80@http port=ingress:9000", 80, 2},
		"other service": {
			"replicas=2", "service web port=none update.delay=40s|service api port=ingress:8080:81|", 81, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, meshCluster+c.options)
			for step := range strings.SplitSeq(c.steps, "|") {
				s.do(step, 30)
				s.check(!s.wasClosed, "port 8080 was closed after %q", step)
			}
			s.expectPort(c.target, c.tasks)
		})
	}
}

func TestAutomaticRollbackReopensThePort(t *testing.T) {
	for _, options := range []string{"replicas=3", "replicas=3 update.order=start-first", "mode=global restart=none"} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, meshCluster+"update.failure=rollback "+options)
			before := s.running()
			s.do("service web image=bad port=none port=ingress:8080:81", 30)
			s.expect(api.UpdateStatus_ROLLBACK_COMPLETED, strings.Join(before, " "))
			s.expectPort(80, len(before))
		})
	}
}

func TestRollbackKeepsTasksIfTheNewTargetNeverStarted(t *testing.T) {
	s := newScenario(t, meshCluster+"replicas=2 update.order=start-first update.failure=rollback")
	s.do("service web image=missing port=none port=ingress:8080:81", 30)
	s.expect(api.UpdateStatus_ROLLBACK_COMPLETED, "a:1 b:1")
	s.check(len(s.started) == 2 && !s.wasClosed, "started %v; the port was closed: %t", s.started, s.wasClosed)
}

// setVersion gives a node a version of Docker. No swarmd reports its backend, so from 29.10 that may be nftables.
func (s *scenario) setVersion(id, version string) {
	s.Do(s.t, func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		n = proto.CloneOf(n)
		n.Description.Engine.EngineVersion = version
		return tx.Update(n)
	})
}

func (s *scenario) expectEarlierTargets(want int) {
	s.t.Helper()
	got := 0
	for _, t := range s.Tasks() {
		if t.GetStatus().GetState() == api.TaskState_RUNNING && ingress.Extended(t) {
			got++
		}
	}
	s.check(got == want, "%d running tasks list an earlier target, want %d", got, want)
}

func TestEarlierTargetsDependOnTheEngines(t *testing.T) {
	for versions, want := range map[string]int{"29.7.2 29.9.3": 2, "26.1.5 29.8.0": 2, "29.8.0 29.9.3": 0, "26.1.5 29.10.2": 0} {
		t.Run(versions, func(t *testing.T) {
			s := newScenario(t, meshCluster+"replicas=2")
			a, b, _ := strings.Cut(versions, " ")
			s.setVersion("a", a)
			s.setVersion("b", b)
			s.do("service web port=none port=ingress:8080:81", 30)
			s.expectEarlierTargets(want)
			s.do("rollback web", 30)
			s.expectEarlierTargets(want)
			s.check(len(s.running()) == 2, "running: %v", s.running())
		})
	}
}

func TestEarlierTargetsAfterNftablesAppears(t *testing.T) {
	// The tasks converge on one list, unless the other engine would close the port for that.
	for other, want := range map[string]int{"29.8.0": 0, "29.7.2": 2} {
		t.Run(other, func(t *testing.T) {
			s := newScenario(t, meshCluster+"replicas=2")
			s.do("service web port=none port=ingress:8080:81", 30)
			s.setVersion("a", other)
			s.setVersion("b", "29.10.2")
			s.do("lead", 30)
			s.expectEarlierTargets(2)
			s.do("service web replicas=3", 60)
			s.expectEarlierTargets(want)
			started := len(s.started)
			s.do("lead", 30)
			s.check(len(s.running()) == 3 && len(s.started) == started, "running: %v; started: %v", s.running(), s.started)
		})
	}
}
