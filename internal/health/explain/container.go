package explain

import (
	"fmt"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/health/status"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// engineHangs reports whether the Docker Engine that has t does not respond.
func engineHangs(s *store.Snapshot, t *api.Task) bool {
	n, known := s.Nodes.Get(t.GetNodeId())
	return known && pair.MachineOf(s.Nodes.Get, n).EngineHangs()
}

// onlySeemsToRun reports whether the status of t says that it runs, and its node knows better.
func onlySeemsToRun(s *store.Snapshot, t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_RUNNING && engineHangs(s, t) || status.Paused(s, t)
}

// explainContainer corrects the explanation of t with what is known about its container and its engine.
func explainContainer(s *store.Snapshot, t *api.Task, e *skep.TaskExplanation, node string) {
	switch {
	case !model.Terminal(t.GetStatus().GetState()) && engineHangs(s, t):
		if e.Cause != skep.TaskExplanation_NODE_DOWN { // that verdict also says when the task is replaced
			e.Verdict = fmt.Sprintf("The Docker Engine of node %s does not respond, so the task's state is unknown.", node)
		}
		e.Cause, e.Next = skep.TaskExplanation_NODE_DOWN, problem.EngineHangs.Remedy(node)
	case status.Paused(s, t):
		e.Cause, e.Verdict = skep.TaskExplanation_PAUSED, fmt.Sprintf("The task's container on %s is paused, and no backup did that.", node)
		e.Next = fmt.Sprintf("run 'docker unpause %s' on %s", model.TaskName(t), node)
	case e.Cause == skep.TaskExplanation_GIVEN_UP, e.Cause == skep.TaskExplanation_ENDED, e.Cause == skep.TaskExplanation_RESTART_DELAY:
		exited := t
		if !model.Terminal(t.GetStatus().GetState()) && len(e.Attempts) > 0 {
			exited, _ = s.Tasks.Get(e.Attempts[0].TaskId)
		}
		svc, _ := s.Services.Get(t.GetServiceId())
		if state.OutOfMemory(exited) && !model.UpdatePaused(svc) && model.SameTask(exited.GetSpec(), svc.GetSpec().GetTask()) {
			e.Next = MemoryAdvice(svc)
		}
	}
}

// MemoryAdvice returns the suggested action for a service whose tasks run out of memory.
func MemoryAdvice(svc *api.Service) string {
	limit := state.MemoryLimit(svc.GetSpec().GetTask())
	switch {
	case limit <= 0:
		return problem.OutOfMemory.Remedy(store.NameOf(svc))
	case status.StackOf(svc) != "":
		return "make it use less, or raise its memory limit in the stack's files and deploy again"
	}
	return fmt.Sprintf("make it use less, or raise its limit with 'swarmctl service update %s --memory-limit %s'",
		store.NameOf(svc), state.MemorySize(2*limit))
}
