package hostsettings

import (
	"context"
	"sync"

	"skep/api/skep"
	"skep/store"
	"skep/store/swarmds"
)

// PortHolders asks the paired nodes who has some ports, and returns the replies by the IDs of their engines. A node that
// does not answer has a nil reply, and a swarmd up to 0.10.0 lists no holders.
func PortHolders(ctx context.Context, ask swarmds.Ask, s *store.Snapshot, ports []uint32) map[string]*skep.NodeHostReply {
	request := &skep.NodeHostRequest{Step: &skep.NodeHostRequest_Survey{Survey: &skep.HostSurvey{Ports: ports}}}
	machines := pairedMachines(s)
	replies := make([]*skep.NodeHostReply, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		if !m.EngineHangs() {
			calls.Go(func() { replies[i], _ = send(ctx, ask, m, request, surveyTimeout) })
		}
	}
	calls.Wait()
	byNode := map[string]*skep.NodeHostReply{}
	for i, m := range machines {
		byNode[m.Engine.GetId()] = replies[i]
	}
	return byNode
}
