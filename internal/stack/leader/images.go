package leader

import (
	"skep/api/skep"
	"skep/internal/stack/apply"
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
		if other.record.Outcome == skep.StackDeploy_PENDING && other.record.Operation == skep.StackDeploy_DEPLOY {
			pending = append(pending, other.request.Services...)
		}
	}
	err = imagechoice.Accept(l.planner.Store.Read(), r.Options.Name, r.Services, pending)
	r.ForgetKeptImages()
	return err
}
