package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/vfs"
	"skep/raft"
)

const (
	// minFreeBytes is the free space below which a disk is reported as full.
	minFreeBytes = 1 << 20
	// stallCheckInterval is how long commits must stop before the leader checks the disks.
	stallCheckInterval = time.Second
	diskStatusTimeout  = time.Second
)

// diskServer implements skep.DiskServer.
type diskServer struct {
	skep.UnimplementedDiskServer
	m *Manager
}

func (s diskServer) Status(context.Context, *skep.DiskStatusRequest) (*skep.DiskStatusResponse, error) {
	return s.m.localDiskStatus(), nil
}

func (m *Manager) localDiskStatus() *skep.DiskStatusResponse {
	if node := m.raft.Load(); node != nil {
		if err := node.Full(); err != nil {
			return &skep.DiskStatusResponse{Error: err.Error(), Blocked: true}
		}
	}
	// A quiet swarm can write to the log's preallocated space for a long time without an error.
	var stat unix.Statfs_t
	if m.cfg.FS == vfs.OS() && unix.Statfs(m.cfg.Dir, &stat) == nil && stat.Blocks > 0 {
		if free := stat.Bavail * uint64(stat.Bsize); free < minFreeBytes {
			return &skep.DiskStatusResponse{Error: fmt.Sprintf("the file system of %s has %d bytes free", m.cfg.Dir, free)}
		}
	}
	return &skep.DiskStatusResponse{}
}

// diskStatuses returns the members' disk statuses by raft ID. It omits members that are
// unreachable or too old to report one.
func (m *Manager) diskStatuses(ctx context.Context) map[uint64]*skep.DiskStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, diskStatusTimeout)
	defer cancel()
	status := group{m}.status()
	disks := map[uint64]*skep.DiskStatusResponse{status.ID: m.localDiskStatus()}
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, member := range status.Members {
		if member.GetRaftId() == status.ID || member.GetStatus().GetReachability() == api.RaftMemberStatus_UNREACHABLE {
			continue
		}
		calls.Go(func() {
			conn, err := m.conns.get(member.GetAddr())
			if err != nil {
				return
			}
			if disk, err := skep.NewDiskClient(conn).Status(ctx, &skep.DiskStatusRequest{}); err == nil {
				mu.Lock()
				defer mu.Unlock()
				disks[member.GetRaftId()] = disk
			}
		})
	}
	calls.Wait()
	return disks
}

// monitoredLog is the store's log. It tells monitorDisks of new writes.
type monitoredLog struct {
	*raft.Node
	writes chan<- struct{}
}

func (l monitoredLog) Wake() {
	l.Node.Wake()
	select {
	case l.writes <- struct{}{}:
	default:
	}
}

// monitorDisks fails the writes that full disks keep from committing. Managers with a full disk
// still respond to heartbeats, so the leader never steps down and the writes would wait forever.
// It sleeps while no write is in flight.
func (m *Manager) monitorDisks(ctx context.Context) error {
	node := m.raft.Load()
	var previous raft.Status
	for {
		if m.store.Proposed().Version() == m.store.Read().Version() {
			select {
			case <-ctx.Done():
				return nil
			case <-m.writes:
				previous = node.Status()
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(stallCheckInterval):
		}
		status, reason := node.Status(), node.Full()
		if reason == nil && status.Commit == previous.Commit && status.Commit < previous.LastIndex {
			reason = m.quorumDiskError(status, m.diskStatuses(ctx))
		}
		if reason != nil {
			m.store.Stall(reason)
		}
		previous = status
	}
}

// quorumDiskError returns an error that names the full disks if they leave no writable quorum.
func (m *Manager) quorumDiskError(status raft.Status, disks map[uint64]*skep.DiskStatusResponse) error {
	var full []string
	writable := 0
	for _, member := range status.Members {
		switch disk := disks[member.GetRaftId()]; {
		case slices.Contains(status.Learners, member.GetRaftId()):
		case disk.GetBlocked():
			full = append(full, "manager "+m.nameOf(member.GetNodeId())+": "+disk.GetError())
		case member.GetStatus().GetReachability() != api.RaftMemberStatus_UNREACHABLE:
			writable++
		}
	}
	if voters := len(status.Members) - len(status.Learners); len(full) == 0 || writable > voters/2 {
		return nil
	}
	return errors.New("too few managers can write: " + strings.Join(full, "; "))
}
