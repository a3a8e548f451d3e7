package scheduler

import (
	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

func settleImagesKey() key { return key{data: dataKey{op: settleImages}} }

// restoredImageKeys marks the records of restored images if a change can have settled one.
func restoredImageKeys(c store.Change, dirty func(key)) {
	var maySettle bool
	switch o := c.New.(type) {
	case *api.Task:
		maySettle = o.GetStatus().GetState() >= api.TaskState_RUNNING && claims.MayHaveLocalData(o.GetSpec())
	case *api.Resource:
		maySettle = o.GetKind() == state.InventoryKind
	case nil:
		maySettle = c.Kind == store.KindService
	}
	if maySettle {
		dirty(settleImagesKey())
	}
}

// settleImages deletes the records of restored images that are no longer needed.
func (p *planner) settleImages() {
	for _, restored := range collection.RestoredImages().All(p.s) {
		if p.out.Full() {
			p.out.Again(settleImagesKey())
			return
		}
		if p.claims.IsSettled(p.s, restored) {
			r, _ := p.s.Resources.Get(state.RestoredImageID(restored.Service))
			p.out.Delete(r)
		}
	}
}
