package healthreport

import (
	"maps"
	"slices"

	"skep/api"
	"skep/internal/health/problem"
)

// checkImages reports the shipped images of services that the managers lack.
func (h *check) checkImages() {
	if len(h.LostImages) > 0 {
		users := h.servicesWhere(func(svc *api.Service) bool {
			return slices.Contains(h.LostImages, svc.GetSpec().GetTask().GetContainer().GetImage())
		})
		h.report(finding{
			kind: problem.ImageLost, about: subject{services: users},
			what: "no reachable manager has the image " + someNames(slices.Sorted(slices.Values(h.LostImages))),
			why:  "a task cannot start on a node that lacks its image, as after a failover",
		})
	}
	for _, addr := range slices.Sorted(maps.Keys(h.ImageCopyFailures)) {
		h.report(finding{
			kind: problem.ImageNotCopied, about: ofName(addr),
			what: "the manager at " + addr + " cannot copy the shipped images", why: h.ImageCopyFailures[addr],
		})
	}
}
