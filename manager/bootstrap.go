package manager

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/access/users"
	"skep/internal/state"
	"skep/manager/allocator"
	"skep/manager/rotator"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// Defaults written to a new cluster's spec.
	taskHistory     = 5
	heartbeatPeriod = 5 * time.Second
	snapshotEntries = 10_000
	keepEntries     = 500
)

// Founding holds the settings with which the first manager initializes a new swarm. Afterwards
// the root key is stored only in the cluster object.
type Founding struct {
	RootKey      []byte
	Availability api.NodeSpec_Availability
	// UnlockKey enables autolock if it is not zero.
	UnlockKey ca.UnlockKey
	// AddressPools and SubnetSize control subnet allocation, and DataPathPort is the UDP port for
	// overlay traffic. Zero values select the defaults.
	AddressPools []string
	SubnetSize   uint32
	DataPathPort uint32
	// Routes are the networks that the first machine has routes to, such as "10.0.0.0/24". The swarm's networks avoid them.
	Routes []string
	// MTU is the default for overlay networks, including ingress. Zero leaves it to the engines.
	MTU uint32
	// Firewall turns the swarm's firewall on, and HoldData gives it the policy "hold" for local data.
	Firewall, HoldData bool
}

// bootstrap creates the cluster object, this manager's node and the default networks, unless the
// cluster exists. It is a new leader's first action.
func (m *Manager) bootstrap(ctx context.Context) error {
	id := m.cfg.Identity
	s := m.store.Proposed()
	if _, ok := s.Clusters.Get(id.ClusterID()); ok {
		return nil
	}
	if m.cfg.Founding == nil {
		return permanentError{fmt.Errorf("the raft log contains no cluster %s: the raft directory was replaced or emptied; restore it from a backup, or start over with an empty state directory", id.ClusterID())}
	}
	cluster, err := newCluster(id, m.cfg.Founding)
	if err != nil {
		return permanentError{err}
	}
	return m.store.Update(ctx, func(tx *store.Tx) error {
		if err := tx.Create(cluster); err != nil {
			return err
		}
		if err := tx.Create(firstNode(id, m.cfg.Founding)); err != nil {
			return err
		}
		if routes := m.cfg.Founding.Routes; len(routes) > 0 {
			if err := collection.HostNetworks().Put(tx, &skep.HostNetwork{NodeId: id.NodeID(), Routes: routes}); err != nil {
				return err
			}
		}
		return createDefaultNetworks(tx)
	})
}

// createDefaultNetworks creates the ingress network and the predefined node-local networks.
func createDefaultNetworks(tx *store.Tx) error {
	ingress, err := allocator.NewNetwork(tx.Snapshot, newID(), &api.NetworkSpec{
		Annotations: &api.Annotations{Name: "ingress"}, DriverConfig: &api.Driver{}, Ipam: &api.IPAMOptions{Driver: &api.Driver{}}, Ingress: true,
	})
	if err != nil {
		return err
	}
	for _, n := range append(allocator.Predefined(newID), ingress) {
		if err := tx.Create(n); err != nil {
			return err
		}
	}
	return nil
}

// demoteLost demotes the managers that --force-new-cluster removed from raft. Otherwise one that
// came back could rejoin on its own and count toward quorum again.
func (m *Manager) demoteLost(ctx context.Context) error {
	var members []string
	for _, member := range m.raft.Load().Status().Members {
		members = append(members, member.GetNodeId())
	}
	return m.store.Update(ctx, func(tx *store.Tx) error { return rotator.DemoteExcept(tx, members...) })
}

// warnOfRevivedUsers names the users after --force-new-cluster, which loses the writes that only the other
// managers had.
func (m *Manager) warnOfRevivedUsers(ctx context.Context) {
	if admitted := users.Admitted(m.store.Read(), m.cfg.Now()); len(admitted) > 0 {
		m.cfg.Log.WarnContext(ctx, "these users have access after --force-new-cluster; "+
			"repeat any 'swarmctl user rm' or 'swarmctl user update' that this manager has missed",
			slog.String("users", strings.Join(admitted, ", ")))
	}
}

func newCluster(id *ca.Identity, founding *Founding) (*api.Cluster, error) {
	root, err := ca.NewRootCA(id.Root(), founding.RootKey)
	if err != nil {
		return nil, err
	}
	var unlock []*api.EncryptionKey
	if key := founding.UnlockKey; !key.IsZero() {
		unlock = []*api.EncryptionKey{{Subsystem: ca.ManagerOU, Key: key.Bytes()}}
	}
	annotations := &api.Annotations{Name: model.ClusterName, Labels: map[string]string{state.WireGuardLabel: string(state.EncryptionAuto)}}
	if founding.HoldData {
		annotations.Labels[state.LocalDataLabel] = string(state.LocalDataHold)
	}
	if founding.MTU != 0 {
		annotations.Labels[state.DefaultMTULabel] = fmt.Sprint(founding.MTU)
	}
	if founding.Firewall {
		annotations.Labels[state.FirewallLabel] = "true"
	}
	return &api.Cluster{
		Id: id.ClusterID(),
		Spec: &api.ClusterSpec{
			Annotations:      annotations,
			Orchestration:    &api.OrchestrationConfig{TaskHistoryRetentionLimit: taskHistory},
			Raft:             &api.RaftConfig{SnapshotInterval: snapshotEntries, LogEntriesForSlowFollowers: keepEntries, HeartbeatTick: model.HeartbeatTicks, ElectionTick: model.ElectionTicks},
			Dispatcher:       &api.DispatcherConfig{HeartbeatPeriod: durationpb.New(heartbeatPeriod)},
			CaConfig:         &api.CAConfig{NodeCertExpiry: durationpb.New(ca.DefaultLifetime)},
			TaskDefaults:     &api.TaskDefaults{},
			EncryptionConfig: &api.EncryptionConfig{AutoLockManagers: unlock != nil},
		},
		RootCa:             root,
		UnlockKeys:         unlock,
		DefaultAddressPool: allocator.PoolsFor(founding.AddressPools, founding.SubnetSize, founding.Routes),
		SubnetSize:         founding.SubnetSize,
		VXLANUDPPort:       founding.DataPathPort,
	}, nil
}

func firstNode(id *ca.Identity, founding *Founding) *api.Node {
	return &api.Node{
		Id: id.NodeID(),
		Spec: &api.NodeSpec{
			DesiredRole:  api.NodeRole_MANAGER,
			Membership:   api.NodeSpec_ACCEPTED,
			Availability: founding.Availability,
		},
		VXLANUDPPort: founding.DataPathPort,
		Role:         api.NodeRole_MANAGER,
		Certificate: &api.Certificate{
			Role:        api.NodeRole_MANAGER,
			Cn:          id.NodeID(),
			Certificate: id.Certificate().PEM(),
			Status:      &api.IssuanceStatus{State: api.IssuanceStatus_ISSUED},
		},
	}
}
