package pairingserver

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/loop"
)

// withCopies is the key that stands for every engine with copies of shipped images.
const withCopies = ""

// Loop returns the loop, keyed by node ID, that withdraws an engine's manager privileges
// once its swarmd is demoted. It also clears a record that the other half does not
// confirm, which a leader without pairing support can leave behind, and records
// which shipped images an engine can start while no swarmd serves them.
func Loop() loop.Loop[string] {
	return loop.Loop[string]{
		Name: "pairs",
		Keys: func(c store.Change, dirty func(string)) {
			if old, ok := c.Old.(*api.Node); ok && pair.PartnerID(old) != "" {
				dirty(pair.PartnerID(old))
			}
			if old, ok := c.Old.(*api.Task); ok && old.GetNodeId() != "" && state.UsesShippedImage(old.GetSpec()) {
				dirty(old.GetNodeId())
			}
			if old, ok := c.Old.(*api.Service); ok && len(shippedImages(old)) > 0 {
				dirty(withCopies)
			}
		},
		All: func(s *store.Snapshot, dirty func(string)) {
			for n := range s.Nodes.All() {
				if pair.PartnerID(n) != "" || pair.RecordOf(n).Images != (pair.Images{}) {
					dirty(n.GetId())
				}
			}
		},
		Plan: func(_ *loop.Env, s *store.Snapshot, ids []string, out *loop.Plan[string]) {
			for _, id := range ids {
				if out.Full() {
					out.Again(id)
					continue
				}
				if id == withCopies {
					out.Again(enginesWithCopies(s)...)
					continue
				}
				for _, o := range reconcile(s, id) {
					out.Update(o)
				}
			}
		},
	}
}

func enginesWithCopies(s *store.Snapshot) []string {
	var ids []string
	for n := range s.Nodes.All() {
		if pair.RecordOf(n).Images.Copies != "" {
			ids = append(ids, n.GetId())
		}
	}
	slices.Sort(ids)
	return ids
}

func reconcile(s *store.Snapshot, id string) []store.Object {
	n, exists := s.Nodes.Get(id)
	if !exists {
		return nil
	}
	switch m, record := pair.MachineOf(s.Nodes.Get, n), pair.RecordOf(n); {
	case pair.PartnerID(n) != "" && !m.Paired():
		return setRecord(s, n, pair.Record{})
	case record.Manager && !isManager(m.Swarmd):
		return setRecord(s, n, pair.Record{Swarmd: m.Swarmd.GetId(), Images: record.Images, ServesLoopback: m.ServesLoopback(), Needs: record.Needs})
	case imagesOf(s, n, record) != record.Images:
		return setRecord(s, n, record)
	}
	return nil
}
