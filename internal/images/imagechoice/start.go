package imagechoice

import (
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
)

// CheckStart refuses to start a stopped service of a project if Compose has since run another image on its data. That
// image may have converted the data. uses has the records of the nodes.
func CheckStart(deployed *api.Service, stoppedAt time.Time, uses []*skep.ImageUse) error {
	spec := deployed.GetSpec()
	if !state.IsProject(spec) {
		return nil
	}
	tag, _, _ := strings.Cut(imageOf(spec), "@")
	s := situation{
		Facts: &Facts{Stack: claims.StackOf(deployed), History: &skep.GetImageHistoryResponse{Uses: uses}},
		name:  spec.GetAnnotations().GetName(), tag: tag, data: dataOf(spec), deployed: spec,
	}
	r := s.runSinceStop()
	if r.rival == nil {
		return nil
	}
	// A task's record keeps its time while the image stays, so the service may have been deployed again since the rival.
	ranAfterStop := r.rival.Since.AsTime().After(stoppedAt)
	ranOnSameMachine := r.rival.NodeId == r.use.NodeId
	if !ranAfterStop || !ranOnSameMachine {
		return nil
	}
	return model.Errorf(model.Precondition, "Compose has run %s on its data since it was stopped, and the deployed image could damage "+
		"that data; write the image that you want as NAME:TAG@DIGEST in the project's files, and run 'swarmctl up'", describeUse(r.rival))
}
