package sim_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

func (s *scenario) expectUnallocated() {
	s.t.Helper()
	s.expectStatus(skep.ServiceConvergence_STALLED)
	s.check(strings.Contains(s.status().GetReason(), "network the-void is unusable"), "got %v", s.status())
	s.check(!slices.ContainsFunc(s.Tasks(), func(t *api.Task) bool { return model.HoldsResources(t.GetStatus().GetState()) }),
		"a task is on a node")
}

func TestTaskOnAnUnallocatedNetworkWaits(t *testing.T) {
	for _, script := range []string{
		"network void unallocated; service web network=void",
		"network void unallocated; service web network=void endpoint=dnsrr mode=global",
		"network void unallocated ingress; service web port=ingress:80",
	} {
		t.Run(script, func(t *testing.T) {
			s := newScenario(t, "node a network=overlay;"+script)
			s.expectUnallocated()
			n, _ := s.Store.Read().Nodes.Get("a")
			s.check(len(n.GetAttachments()) == 0, "the node has attachments")
			s.do("service web network=none port=none", 10)
			s.expectStatus(skep.ServiceConvergence_CONVERGED)
		})
	}
}

func TestTaskThatAnOlderManagerAllocatedIsReplaced(t *testing.T) {
	for _, state := range []api.TaskState{api.TaskState_PENDING, api.TaskState_ASSIGNED, api.TaskState_PREPARING} {
		t.Run(state.String(), func(t *testing.T) {
			s := newScenario(t, "node a network=overlay; network void unallocated; service web network=void")
			s.Do(t, func(tx *store.Tx) error {
				task, _ := tx.Tasks.Get("t1")
				network, _ := tx.Networks.Get("void")
				task = model.Shallow(task)
				task.Networks, task.Status = []*api.NetworkAttachment{{Network: network}}, &api.TaskStatus{State: state}
				if state >= api.TaskState_ASSIGNED {
					task.NodeId = "a"
				}
				return tx.Update(task)
			})
			s.do("lead", 10)
			s.expectUnallocated()
			s.check(len(s.Tasks()) == 2 && len(s.started) == 0, "want one replacement and no start")
		})
	}
}

func TestUpdateToAnUnallocatedNetworkStopsNoTask(t *testing.T) {
	s := newScenario(t, "node a network=overlay; network void unallocated; service web image=1 replicas=2")
	s.do("service web image=2 network=void", 10)
	s.expect(api.UpdateStatus_PAUSED, "a:1 a:1")
	s.check(strings.Contains(s.status().GetReason(), "network the-void is unusable"), "got %v", s.status())
	s.do("task t1 FAILED", 10)
	s.expect(api.UpdateStatus_PAUSED, "a:1 a:1")
}
