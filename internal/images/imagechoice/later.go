package imagechoice

import (
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/model"
	"skep/store"
)

// keepLaterImage gives a service that keeps its image the one that has last run on its data, if a restore of the swarm has
// brought back an earlier one. It refuses files that name another tag.
func keepLaterImage(s *store.Snapshot, service *skep.StackService) error {
	spec, tag := service.Spec, service.KeptImage.Tag
	later := claims.LaterImageFor(s, spec)
	if later == nil {
		return nil
	}
	if !strings.HasPrefix(later.Image, tag+"@") {
		return model.Errorf(model.Precondition, "service %s cannot get the image %.300s: %s. Nothing was changed. "+
			"Write that later image into the files, or restore the data from the same backup as the swarm. "+
			"To start the earlier image regardless, write it as NAME:TAG@DIGEST", later.Service, imageOf(spec), later)
	}
	spec.Task.GetContainer().Image = later.Image
	return nil
}
