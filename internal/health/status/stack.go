package status

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// Stack is the status of a stack: that of its worst service.
type Stack struct {
	Services, Converged int
	// Worst is the status of the service that needs attention most. Among equals, it is the first by name.
	Worst *skep.ServiceConvergence
}

// StackOf returns the name of the stack that svc belongs to, or "".
func StackOf(svc *api.Service) string {
	return svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
}

// Stacks returns the status of each stack by name, with "" for the services outside all stacks. statuses holds
// the result of [Listed] by ID. A service without one is left out.
func Stacks(services []*api.Service, statuses map[string]*skep.ServiceConvergence) map[string]Stack {
	stacks := map[string]Stack{}
	firstStopped := map[string]string{} // by stack
	byName := func(a, b *api.Service) int { return cmp.Compare(store.NameOf(a), store.NameOf(b)) }
	for _, svc := range slices.SortedFunc(slices.Values(services), byName) {
		c := statuses[svc.GetId()]
		if c == nil {
			continue
		}
		stack := stacks[StackOf(svc)]
		stack.Services++
		if c.State == skep.ServiceConvergence_CONVERGED {
			stack.Converged++
		}
		if stack.Worst == nil || urgency(c) > urgency(stack.Worst) {
			stack.Worst = c
		}
		stacks[StackOf(svc)] = stack
		if c.Stopped && !ScaledToZero(svc.GetSpec()) {
			firstStopped[StackOf(svc)] = cmp.Or(firstStopped[StackOf(svc)], store.NameOf(svc))
		}
	}
	for name, stopped := range firstStopped {
		stack := stacks[name]
		if stack.Worst.State == skep.ServiceConvergence_CONVERGED && !stack.Worst.Stopped {
			reason := stopped + " is stopped while other services run; a deploy starts it"
			stack.Worst = &skep.ServiceConvergence{State: skep.ServiceConvergence_STALLED, Reason: reason}
			stacks[name] = stack
		}
	}
	return stacks
}

// ScaledToZero reports whether a service would run nothing even if it were started.
func ScaledToZero(spec *api.ServiceSpec) bool {
	return spec.GetReplicated() != nil && spec.GetReplicated().GetReplicas() == 0
}

// urgency orders statuses by their state, except that an outage is worse than any other. A stack shows as stopped if its
// other services have nothing to run.
func urgency(c *skep.ServiceConvergence) int {
	if c.Stopped {
		return -1
	}
	idle := c.State == skep.ServiceConvergence_CONVERGED && c.Running+c.Restarting == 0 && c.Reason == ""
	if idle {
		return -2
	}
	order := []skep.ServiceConvergence_State{
		skep.ServiceConvergence_CONVERGED, skep.ServiceConvergence_PROGRESSING, skep.ServiceConvergence_STALLED,
		skep.ServiceConvergence_UNKNOWN, skep.ServiceConvergence_FAILED,
	}
	rank := slices.Index(order, c.State)
	if c.Down && c.State != skep.ServiceConvergence_PROGRESSING { // a restart must not hide another service's failure
		rank += len(order)
	}
	return rank
}
