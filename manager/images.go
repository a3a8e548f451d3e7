package manager

import (
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/shipped/layers"
	"skep/internal/images/shipped/shippedserver"
)

func (m *Manager) newImages() *shippedserver.Server {
	return &shippedserver.Server{
		Store: m.store, Layers: layers.Open(m.cfg.FS, path.Dir(m.cfg.Dir)), Managers: m.imageHolders,
		ReadBarrier: m.Leadership().ReadBarrier, Log: m.cfg.Log,
	}
}

func (m *Manager) imageHolders() []shippedserver.Manager {
	status := group{m}.status()
	var holders []shippedserver.Manager
	for _, member := range status.Members {
		id := member.GetRaftId()
		h := shippedserver.Manager{RaftID: id, Addr: member.GetAddr(), Self: id == status.ID, Voter: !slices.Contains(status.Learners, id)}
		if !h.Self && member.GetStatus().GetReachability() != api.RaftMemberStatus_UNREACHABLE {
			if conn, err := m.conns.get(h.Addr); err == nil {
				h.Client = skep.NewImageLayersClient(conn)
			}
		}
		holders = append(holders, h)
	}
	return holders
}
