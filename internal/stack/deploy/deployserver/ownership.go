package deployserver

import (
	"slices"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/images/thirdparty"
	"skep/internal/stack/history"
	"skep/internal/stack/plan"
	"skep/internal/state"
	"skep/store"
)

// classifyImages records, for each changed service of the new deploy d, whether it runs the user's own code rather than a
// third-party image, and whether its new image may migrate data. Package deploy derives from these facts how long a site may
// fail. The snapshot must already contain the revision of d, because the revision says which user has deployed.
func (l *Leader) classifyImages(d *skep.StackDeploy, s *store.Snapshot, p *plan.Prediction) {
	if d.Rollback || p.After == nil {
		return
	}
	reports := claims.NewIndex(s)
	for _, part := range d.Services {
		written, exists := p.After.Services.Named(part.Name)
		if !exists || !part.Changed || !state.IsProject(written.Spec) {
			continue
		}
		if d.Unattended != nil && !slices.Contains(d.Unattended.Updated, part.Name) {
			continue // it is only started again
		}
		part.OwnCode = !thirdparty.Runs(s, reports, written)
		present, isUpdate := s.Services.Named(part.Name)
		if !isUpdate || !thirdparty.MayConvertData(s, reports, written) {
			continue
		}
		working := history.Observe(s, d.Stack, present, l.planner.Now()).WorkingSpec()
		part.MayMigrate = imageOf(working.GetTask()) != imageOf(written.Spec.Task)
	}
}
