package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/ca"
	"skep/internal/backup/statebackup"
	"skep/internal/machine/pairing/pairingnode"
)

// survivor is the worker whose state directory a restore turns into that of the manager.
type survivor struct {
	clusterID string
	state     state
}

// findSurvivor returns the worker that the directory belongs to, or nil if the directory is empty. It rejects any
// other content.
func (d *stateDir) findSurvivor(now time.Time) (*survivor, error) {
	notEmpty := d.checkEmpty()
	if notEmpty == nil {
		return nil, nil
	}
	_, cert, err := ca.NewFiles(d.fs, d.join(certificatesDir)).Load(now)
	if err != nil || cert.Role != api.NodeRole_WORKER {
		return nil, notEmpty
	}
	if err := d.check(); err != nil {
		return nil, err
	}
	known, err := d.load()
	return &survivor{clusterID: cert.ClusterID, state: known}, err
}

// check returns why the worker must not become the manager of the swarm in b.
func (s *survivor) check(ctx context.Context, machine Machine, b *statebackup.Backup, options RestoreOptions) error {
	if s.clusterID != b.Cluster.GetId() {
		return fmt.Errorf("this machine is a worker of swarm %s, but the backup is of swarm %s: use the backup of its own swarm, "+
			"or first run 'swarmctl cluster leave' on it", s.clusterID, b.Cluster.GetId())
	}
	if options.Drill {
		return fmt.Errorf("this machine is a worker of swarm %s, and a drill would take it away: use a machine that is in no swarm", s.clusterID)
	}
	managers := append([]string{b.Addr}, s.state.Managers...)
	slices.Sort(managers)
	if addr := pairingnode.AnsweringManager(ctx, machine.dialTCP, s.clusterID, slices.Compact(managers)); addr != "" {
		return fmt.Errorf("a manager of this swarm still answers at %s, and a restore would create a second swarm: "+
			"keep using that manager, or first run 'systemctl disable --now swarmd.socket swarmd' on it", addr)
	}
	return ctx.Err() // otherwise the managers only seem silent
}

// machineRecords returns what the worker knows about its machine, such as the images that its data has run with.
func (s *survivor) machineRecords() state {
	if s == nil {
		return state{}
	}
	kept := s.state
	kept.Managers = nil
	kept.EngineJoinedDrained = false
	kept.Takeover = takeoverState{}
	return kept
}

// restoredManager returns nil unless this node has yet to be paired after its restore.
func (p *pairer) restoredManager() *pairingnode.RestoredManager {
	unpaired, _ := p.dir.has(unpairedFile)
	if !unpaired || p.conn.identity.Role() != api.NodeRole_MANAGER { // a worker may have the file from an interrupted restore
		return nil
	}
	return &pairingnode.RestoredManager{
		Identity: p.conn.identity, Dial: p.conn.machine.dialTCP, IssueForEngine: p.issueForEngine,
		Paired: func() error { return p.dir.remove(unpairedFile) },
	}
}

func (p *pairer) issueForEngine(ctx context.Context) (*ca.Root, *ca.Certificate, error) {
	m := p.role.manager.Load()
	if m == nil {
		return nil, nil, errors.New("the manager has not started")
	}
	return m.IssueForEngine(ctx)
}
