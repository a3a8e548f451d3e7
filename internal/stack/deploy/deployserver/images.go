package deployserver

import (
	"skep/api/skep"
	"skep/internal/images/imagechoice"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
)

// resolveKeptImages fills in the image of each service that the request marks as keeping its image. The service gets the image
// that a running deploy is about to write, or else the image that is deployed now.
func (l *Leader) resolveKeptImages(r *apply.Request) error {
	running, err := l.running(r.Options.Name)
	if err != nil {
		return err
	}
	var pending []*skep.StackService
	for _, other := range running {
		isUnderWay := other.record.Outcome == skep.StackDeploy_PENDING && other.record.Undoes == ""
		for _, service := range other.request.Services {
			// Only the changes that the running deploy has yet to write count. The specs of its other services may be
			// outdated, because a deploy of only some services can run at the same time.
			if s := deploy.ServiceOf(other.record, service.Spec.Annotations.Name); isUnderWay && s.GetChanged() && !s.GetWritten() {
				pending = append(pending, service)
			}
		}
	}
	err = imagechoice.Accept(l.planner.Store.Read(), r.Options.Name, r.Services, pending)
	r.ForgetKeptImages()
	return err
}
