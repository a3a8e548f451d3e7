package move

import (
	"fmt"
	"slices"

	"github.com/docker/go-units"

	"skep/api/skep"
)

// spareBytes stays free on the destination, besides a twentieth of the data for what is written meanwhile.
const spareBytes = 64 << 20

// fileSystem is one of a node.
type fileSystem struct {
	nodeID string
	device uint64
}

// demand is the space that a move needs on one file system.
type demand struct {
	needed, available uint64
	// what is empty for the file system of the volumes, and otherwise names a path.
	what string
}

// demandsOf returns the space that m needs. destination is the reply of that node, and paths may be nil.
func (p *planner) demandsOf(m *skep.VolumeMove, destination *skep.NodeMoveReply, paths *pathPlan) map[fileSystem]*demand {
	ofVolumes := &demand{available: destination.GetAvailableBytes()}
	for _, v := range volumesIn(m) {
		ofVolumes.needed += v.SizeBytes
	}
	for _, other := range p.moves { // the file systems of a running move are not known
		if other.To.NodeId == m.To.NodeId && !other.Moved && !slices.Contains(p.plan.Moves, other) {
			ofVolumes.needed += Size(other)
		}
	}
	demands := map[fileSystem]*demand{{m.To.NodeId, destination.GetDevice()}: ofVolumes}
	if paths == nil {
		return demands
	}
	for i, folder := range paths.copied {
		at := fileSystem{m.To.NodeId, paths.space[i].Device}
		if demands[at] == nil {
			demands[at] = &demand{available: paths.space[i].AvailableBytes, what: " for " + folder.Name}
		}
		demands[at].needed += folder.SizeBytes
	}
	return demands
}

// lackOfSpace returns an obstacle for each file system that is too small for a move and the others of the plan.
func (p *planner) lackOfSpace(to *skep.MoveEndpoint, demands map[fileSystem]*demand) (obstacles []string) {
	for at, d := range demands {
		needed := d.needed + p.plannedBytes[at]
		if needed += needed/20 + spareBytes; needed > d.available {
			obstacles = append(obstacles, fmt.Sprintf("node %s has %s free%s, and needs %s: free some space there",
				to.Hostname, units.BytesSize(float64(d.available)), d.what, units.BytesSize(float64(needed))))
		}
	}
	return sortedSet(obstacles)
}

// Size returns the bytes that the volumes and paths of m had when it was planned.
func Size(m *skep.VolumeMove) (bytes uint64) {
	for _, v := range m.GetVolumes() {
		bytes += v.SizeBytes
	}
	return bytes
}
