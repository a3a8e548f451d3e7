package looptest

import (
	"fmt"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/store"
)

// release deletes the unused claims to a local volume on a node.
func (c *Cluster) release(tb TB, volume, node string) {
	tb.Helper()
	for _, claim := range claims.List(c.Store.Read()) {
		if claim.Volume == volume && claim.NodeId == node && claim.State != skep.VolumeClaim_IN_USE {
			c.Do(tb, func(tx *store.Tx) error { return placement.Release(tx, []*skep.VolumeClaim{claim}) })
		}
	}
}

// upgrade removes every trace of volume claims and elects a new leader.
func (c *Cluster) upgrade(tb TB) {
	tb.Helper()
	for r := range c.Store.Read().ResourcesOf(state.VolumeClaimKind) {
		c.Do(tb, func(tx *store.Tx) error { return tx.Delete(r) })
	}
	c.Do(tb, func(tx *store.Tx) error { return tx.Remove(store.KindExtension, state.VolumeClaimKind) })
	c.Lead()
}

func claimsText(s *store.Snapshot) string {
	var b strings.Builder
	for _, c := range claims.List(s) {
		verb := "claims"
		if c.State == skep.VolumeClaim_LEFT_BEHIND {
			verb = "left"
		}
		fmt.Fprintf(&b, "%s %s %s on %s\n", claims.SlotName(c), verb, c.Volume, c.NodeId)
	}
	return b.String()
}
