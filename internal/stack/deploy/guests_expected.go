package deploy

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/store"
)

// guestDebt is what the earlier deploys of an owner have left undone for a guest.
type guestDebt uint8

const (
	nothingOwed     guestDebt = iota
	recoveryOwed              // a deploy has waited for the guest, and none has succeeded for the owner since
	restartCutShort           // the same, and that was the latest change of the owner, which has not run to its end
)

// ExpectGuest decides whether v, which uses the network of the named service, has to work after the new deploy d.
// earlier holds the other deploys of the stack, oldest first.
func ExpectGuest(d *skep.StackDeploy, earlier []*skep.StackDeploy, ownerName string, v *api.Service, status *skep.ServiceConvergence) {
	owner, name := ServiceOf(d, ownerName), store.NameOf(v)
	if owner == nil {
		return
	}
	debt := debtTo(v, ownerName, earlier)
	down := status.State != skep.ServiceConvergence_CONVERGED
	leftDown := down && leavesAlone(d, name)
	switch {
	case mustWork(d, owner, status, debt, leftDown):
		addWorkingGuest(owner, name, v.Id)
	case leftDown:
		d.Warnings = append(d.Warnings, fmt.Sprintf("this deploy does not wait for service %s, which uses the network of %s "+
			"and was not ready before; see 'swarmctl service explain %[1]s'", name, ownerName))
	}
}

// leavesAlone reports whether d deploys files, and neither writes nor removes the named service.
func leavesAlone(d *skep.StackDeploy, name string) bool {
	if d.Operation != skep.StackDeploy_DEPLOY {
		return false
	}
	return ServiceOf(d, name) == nil && !Touched(d)[name]
}

// mustWork is an ordered table for a guest with the given status. leftDown is set if it is down, and d leaves it alone.
func mustWork(d *skep.StackDeploy, owner *skep.DeployedService, status *skep.ServiceConvergence, debt guestDebt, leftDown bool) bool {
	isRetry := len(Touched(d)) == 0
	switch {
	case isRetry && leftDown && debt != nothingOwed:
		return true // a retry must not turn a failure into a success
	case !owner.Changed:
		return false
	case status.State == skep.ServiceConvergence_CONVERGED && status.Running+status.Restarting > 0:
		return true
	case debt != restartCutShort:
		return false // the change may be the repair, which must not be undone
	case leftDown:
		return status.GivenUp == 0 // otherwise nothing would restart it
	}
	return true
}

func debtTo(guest *api.Service, ownerName string, earlier []*skep.StackDeploy) guestDebt {
	latest := true
	for _, d := range slices.Backward(earlier) {
		owner := ServiceOf(d, ownerName)
		if owner == nil {
			continue
		}
		if d.Outcome == skep.StackDeploy_SUCCEEDED {
			return nothingOwed
		}
		if WorkingGuests(owner)[store.NameOf(guest)] != guest.Id {
			latest = false
			continue
		}
		cutShort := d.Phase != skep.StackDeploy_ENDED || d.Outcome == skep.StackDeploy_SUPERSEDED
		if latest && owner.Changed && cutShort {
			return restartCutShort
		}
		return recoveryOwed
	}
	return nothingOwed
}
