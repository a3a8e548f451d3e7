package reaper

import (
	"time"

	"skep/api"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// RemovedNodes returns the loop that forgets removed nodes a week after their last certificate expires.
// It handles both Resource records and the cluster's certificate blacklist.
func RemovedNodes() loop.Any {
	return loop.Loop[removedKey]{
		Name: "removed-nodes",
		Keys: func(c store.Change, dirty func(removedKey)) {
			switch cur := c.New.(type) {
			case *api.Resource:
				if _, removed := model.RemovedNodeExpiry(cur); removed {
					dirty(removedKey{node: cur.GetId()})
				}
			case *api.Cluster:
				if prev, _ := c.Old.(*api.Cluster); len(prev.GetBlacklistedCertificates()) != len(cur.GetBlacklistedCertificates()) {
					dirty(removedKey{cluster: cur.GetId()})
				}
			}
		},
		All: func(s *store.Snapshot, dirty func(removedKey)) {
			for r := range s.Resources.All() {
				if _, removed := model.RemovedNodeExpiry(r); removed {
					dirty(removedKey{node: r.GetId()})
				}
			}
			for c := range s.Clusters.All() {
				if len(c.GetBlacklistedCertificates()) > 0 {
					dirty(removedKey{cluster: c.GetId()})
				}
			}
		},
		Plan: forget,
	}
}

// removedKey selects the record of one removed node, or the blacklist of a cluster.
type removedKey struct{ node, cluster string }

func forget(env *loop.Env, s *store.Snapshot, keys []removedKey, out *loop.Plan[removedKey]) {
	for i, k := range keys {
		if out.Full() {
			out.Again(keys[i:]...)
			return
		}
		if k.cluster != "" {
			pruneBlacklist(env, s, k, out)
			continue
		}
		r, ok := s.Resources.Get(k.node)
		if !ok {
			continue
		}
		expiry, removed := model.RemovedNodeExpiry(r)
		if !removed || expiry == nil {
			continue
		}
		if at := expiry.AsTime().Add(model.ForgetRemovedAfter); at.After(env.Now) {
			out.WakeAt(k, at)
		} else {
			out.Delete(r)
		}
	}
}

// pruneBlacklist deletes the expired entries of a cluster's certificate blacklist.
func pruneBlacklist(env *loop.Env, s *store.Snapshot, k removedKey, out *loop.Plan[removedKey]) {
	c, ok := s.Clusters.Get(k.cluster)
	if !ok {
		return
	}
	listed := c.GetBlacklistedCertificates()
	kept := make(map[string]*api.BlacklistedCertificate, len(listed))
	var next time.Time
	for cn, b := range listed {
		at := b.GetExpiry().AsTime().Add(model.ForgetRemovedAfter)
		switch {
		case b.GetExpiry() == nil:
		case !at.After(env.Now):
			continue
		case next.IsZero() || at.Before(next):
			next = at
		}
		kept[cn] = b
	}
	if len(kept) < len(listed) {
		c = model.Shallow(c)
		c.BlacklistedCertificates = kept
		out.Update(c)
	}
	if !next.IsZero() {
		out.WakeAt(k, next)
	}
}
