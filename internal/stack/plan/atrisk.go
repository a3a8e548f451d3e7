package plan

import (
	"slices"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/images/thirdparty"
	"skep/internal/service/depends"
	"skep/internal/stack/apply"
	"skep/internal/stack/history"
	"skep/internal/stack/infrastructure"
)

// ServicesAtRisk returns the services whose data must be backed up before the deploy, because a new image may convert the
// data. For example, a new Postgres image upgrades its files, and the old image then cannot read them.
//
// If the caller is an admin, only third-party images count. If the caller is a deploy user, every image from a registry
// counts. The result is empty for a rollback, and if backups are off or suspended.
func (p *Prediction) ServicesAtRisk(caller *rights.Caller, r *apply.Request) (names []string) {
	s, stack := p.Before, r.Options.Name
	if r.Options.Rollback || p.After == nil || !backupsAreOn(p) || !slices.ContainsFunc(r.Specs(), p.getsPulledImage) {
		return nil
	}
	// A stack that has never worked needs no backup: the retry of its first deploy may correct an image that has never
	// started, and then there is no volume to save.
	if !history.HasWorked(s, stack) {
		return nil
	}
	// The services that provide the backup storage, and the proxy in front of that storage, are always exempt. Otherwise
	// broken storage would block the deploy that repairs it.
	exempt := infrastructure.Of(s, stack, depends.Of(s, stack))
	reports := claims.NewIndex(s)
	for _, spec := range r.Specs() {
		name := spec.Annotations.Name
		if slices.Contains(exempt, name) || !p.mayConvertData(caller, reports, spec) {
			continue
		}
		if len(coverage.NeededBy(s, stack, name)) > 0 {
			names = append(names, name)
		}
	}
	return names
}

func (p *Prediction) mayConvertData(caller *rights.Caller, reports *claims.Index, spec *api.ServiceSpec) bool {
	if !p.getsPulledImage(spec) {
		return false
	}
	old, _ := p.Before.Services.Named(spec.Annotations.Name)
	written, _ := p.After.Services.Named(spec.Annotations.Name)
	next := thirdparty.RunningImage(p.Before, reports, written)
	onlyGetsDigest := contentOf(next) == contentOf(thirdparty.RunningImage(p.Before, reports, old))
	if onlyGetsDigest || !claims.WritesLastingData(written, claims.FirstTask(written)) {
		return false
	}
	if caller.Restricted() {
		return thirdparty.IsPulled(p.Before, reports, written)
	}
	return thirdparty.Runs(p.Before, reports, written)
}

func backupsAreOn(p *Prediction) bool {
	backups := coverage.Plan(p.Before)
	return backups != nil && !backups.Schedule.Suspended
}
