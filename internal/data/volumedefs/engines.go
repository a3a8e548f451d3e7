package volumedefs

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

// askTimeout leaves the nodes time to connect to a new leader.
const askTimeout = 10 * time.Second

// OnEngines returns the defined volumes of the paired engines. It skips a node that is down or too old
// to tell. It fails if another node does not answer, unless that one is drained.
func OnEngines(ctx context.Context, s *store.Snapshot, ask swarmds.Ask) (Definitions, error) {
	machines := slices.DeleteFunc(slices.Collect(pair.Machines(s.Nodes.Get, s.Nodes.All())), func(m pair.Machine) bool {
		return !m.Paired() || model.NodeLost(m.Engine) || model.NodeLost(m.Swarmd)
	})
	advice := "try again"
	if len(machines) > 1 {
		advice += ", or have an admin drain the node"
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	found, errs := make([]Definitions, len(machines)), make([]error, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		calls.Go(func() { found[i], errs[i] = onEngine(ctx, m, ask, advice) })
	}
	calls.Wait()
	all := slices.Concat(found...)
	for _, err := range errs {
		if err != nil {
			return all, err
		}
	}
	return all, nil
}

func onEngine(ctx context.Context, m pair.Machine, ask swarmds.Ask, advice string) (Definitions, error) {
	request := &skep.ManagerMessage_ListVolumes{ListVolumes: &skep.NodeListVolumes{}}
	reply, err := ask(ctx, m, &skep.ManagerMessage{Message: request})
	drained := m.Engine.GetSpec().GetAvailability() == api.NodeSpec_DRAIN
	if err != nil && !drained && model.KindOf(err) != model.Unimplemented {
		return nil, model.Errorf(model.Precondition, "the volumes cannot be checked, because node %s did not list its own "+
			"(%v): %s", state.NodeName(m.Engine), err, advice)
	}
	var found Definitions
	for _, name := range reply.GetVolumes().GetDefined() {
		found = append(found, &skep.VolumeDefinition{Name: name})
	}
	return found, nil
}
