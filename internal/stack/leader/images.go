package leader

import (
	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/imagechoice"
)

// settleImages gives the services that keep their images those that the stack has now, or is about to get.
func (l *Leader) settleImages(r *apply.Request) error {
	running, err := l.running(r.Options.Name)
	if err != nil {
		return err
	}
	var pending []*skep.StackService
	for _, other := range running {
		isUnderWay := other.record.Outcome == skep.StackDeploy_PENDING && other.record.Undoes == ""
		for _, service := range other.request.Services {
			// Its other specs may be outdated, because a deploy of only some services can run at the same time.
			if s := deploy.ServiceOf(other.record, service.Spec.Annotations.Name); isUnderWay && s.GetChanged() && !s.GetWritten() {
				pending = append(pending, service)
			}
		}
	}
	err = imagechoice.Accept(l.planner.Store.Read(), r.Options.Name, r.Services, pending)
	r.ForgetKeptImages()
	return err
}
