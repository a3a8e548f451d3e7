package diskspace

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

const (
	// measureInterval is how long a measurement is reused, and retryInterval how long a failure is.
	measureInterval, retryInterval = time.Minute, 10 * time.Second
	// measureTimeout is short because the health report waits for it.
	measureTimeout = 3 * time.Second
)

// Server implements the EngineDisks service. All exported fields are required.
type Server struct {
	skep.UnimplementedEngineDisksServer
	Store     *store.Store
	ClusterID string
	Ask       swarmds.Ask
	// Audit records an action of the user in ctx.
	Audit func(ctx context.Context, action, target, detail string) error
	Log   *slog.Logger

	mu       sync.Mutex
	measured map[string]measurement // by the engine's node ID
	// pruneFailures has the reason for each node whose last automatic prune has failed, until a prune succeeds.
	pruneFailures map[string]string
}

// measurement is a cached EngineDisk, which is never modified.
type measurement struct {
	disk    *skep.EngineDisk
	expires time.Time
}

// Text summarizes a measured disk, as in "91% full, 3.2GiB free".
func Text(d *skep.EngineDisk) string {
	return fmt.Sprintf("%d%% full, %s free", d.GetUsedPercent(), units.BytesSize(float64(d.GetAvailableBytes())))
}

// All returns the disk of an engine's data directory, and then those of its images.
func All(d *skep.EngineDisk) []*skep.EngineDisk {
	return append([]*skep.EngineDisk{d}, d.GetImageDisks()...)
}

// ListDisks implements skep.EngineDisksServer.
func (s *Server) ListDisks(ctx context.Context, r *skep.ListDisksRequest) (*skep.ListDisksResponse, error) {
	snapshot := s.Store.Read()
	machines, err := selectMachines(snapshot, r.GetNodeId())
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	maps.DeleteFunc(s.measured, func(id string, _ measurement) bool {
		_, exists := snapshot.Nodes.Get(id)
		return !exists
	})
	s.mu.Unlock()
	cluster, _ := snapshot.Clusters.Get(s.ClusterID)
	disks := onPaired(machines, func(m pair.Machine) *skep.EngineDisk {
		disk := proto.CloneOf(s.measure(ctx, m))
		if state.PrunesImages(cluster.GetSpec()) {
			disk.PruneFailure = s.pruneFailure(m.Engine.GetId())
		}
		return disk
	})
	return &skep.ListDisksResponse{Disks: disks}, nil
}

// measure returns a machine's disk. A failure keeps the earlier figures, so that a low disk does not
// seem to recover when its engine stops answering.
func (s *Server) measure(ctx context.Context, m pair.Machine) *skep.EngineDisk {
	id, began := m.Engine.GetId(), time.Now()
	s.mu.Lock()
	last := s.measured[id]
	s.mu.Unlock()
	if began.Before(last.expires) {
		return last.disk
	}
	request := &skep.ManagerMessage{Message: &skep.ManagerMessage_MeasureDisk{MeasureDisk: &skep.NodeMeasureDisk{}}}
	reply, err := s.ask(ctx, m, request, measureTimeout)
	disk, lifetime := &skep.EngineDisk{}, measureInterval
	if err != nil {
		proto.Merge(disk, last.disk)
		disk.Error, lifetime = err.Error(), retryInterval
	} else {
		proto.Merge(disk, reply.GetDisk())
	}
	disk.NodeId, disk.Hostname = id, hostname(m)
	if ctx.Err() == nil {
		s.remember(id, measurement{disk: disk, expires: began.Add(lifetime)})
	}
	return disk
}

func (s *Server) remember(id string, m measurement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.measured == nil {
		s.measured = map[string]measurement{}
	}
	s.measured[id] = m
}

// expire makes the next call of measure ask the node.
func (s *Server) expire(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last, ok := s.measured[id]; ok {
		s.measured[id] = measurement{disk: last.disk}
	}
}

func (s *Server) ask(
	ctx context.Context, m pair.Machine, request *skep.ManagerMessage, timeout time.Duration,
) (*skep.NodeMessage, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reply, err := s.Ask(ctx, m, request)
	if err != nil && ctx.Err() != nil {
		return nil, model.Errorf(model.Unavailable, "its swarmd sent no reply within %v", timeout)
	}
	return reply, err
}

// selectMachines returns the machine of a node, or all machines by hostname if nodeID is empty.
func selectMachines(s *store.Snapshot, nodeID string) ([]pair.Machine, error) {
	if nodeID == "" {
		return slices.SortedFunc(pair.Machines(s.Nodes.Get, s.Nodes.All()), func(a, b pair.Machine) int {
			return cmp.Or(strings.Compare(hostname(a), hostname(b)), strings.Compare(a.Engine.GetId(), b.Engine.GetId()))
		}), nil
	}
	node, exists := s.Nodes.Get(nodeID)
	if !exists {
		return nil, model.Errorf(model.NotFound, "node %.80q not found", nodeID)
	}
	return []pair.Machine{pair.MachineOf(s.Nodes.Get, node)}, nil
}

// onPaired calls f concurrently for the paired machines, and returns the results in their order.
func onPaired[T any](machines []pair.Machine, f func(pair.Machine) T) []T {
	paired := slices.DeleteFunc(slices.Clone(machines), func(m pair.Machine) bool { return !m.Paired() })
	results := make([]T, len(paired))
	var calls sync.WaitGroup
	for i, m := range paired {
		calls.Go(func() { results[i] = f(m) })
	}
	calls.Wait()
	return results
}

func hostname(m pair.Machine) string {
	return cmp.Or(m.Engine.GetDescription().GetHostname(), m.Engine.GetId())
}
