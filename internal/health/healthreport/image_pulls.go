package healthreport

import (
	"strings"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
)

const (
	// firstReleaseWithTLS is the first whose swarmd serves shipped images over TLS, and checks that its engine can pull them.
	firstReleaseWithTLS version.Release = 14
	// plainHTTPError is in the error of a task whose engine insists on TLS, while its swarmd is older than that.
	plainHTTPError = "server gave HTTP response to HTTPS client"
)

// checkImagePulls reports the nodes that cannot pull shipped images, if a service with such an image may run there.
func (h *check) checkImagePulls() {
	if h.Snapshot == nil {
		return
	}
	for _, m := range h.machines {
		if !fit.Available(m.Engine) || isDown(m.Swarmd) {
			continue
		}
		f := finding{
			kind: problem.ImageNotPulled, about: h.ofNode(m.Engine.GetId()),
			what: "node " + state.NodeName(m.Engine) + " cannot pull shipped images", why: pair.ImageFault(m.Engine),
		}
		if f.why == "" && h.needsUpgradeForTLS(m) {
			f.why = "its Docker pulls them only over TLS, which its swarmd is too old to serve"
			f.next = "upgrade Skep on that node: 'swarmctl cluster upgrade' does that"
		}
		if f.why == "" {
			continue
		}
		if f.about.services = h.shippedServicesFor(m.Engine); len(f.about.services) > 0 {
			h.report(f)
		}
	}
}

// needsUpgradeForTLS judges by the tasks of m, because an older swarmd does not know that its engine cannot pull.
func (h *check) needsUpgradeForTLS(m pair.Machine) bool {
	if !m.Paired() || version.ReleaseOf(workerVersion(m)) >= firstReleaseWithTLS {
		return false
	}
	for t := range h.Snapshot.TasksOn(m.Engine.GetId()) {
		if state.UsesShippedImage(t.GetSpec()) && strings.Contains(t.GetStatus().GetErr(), plainHTTPError) {
			return true
		}
	}
	return false
}

// shippedServicesFor names the services with a shipped image whose constraints allow n. It does not matter whether n
// has their current images, because it cannot get the next ones.
func (h *check) shippedServicesFor(n *api.Node) (names []string) {
	for svc := range h.Snapshot.Services.All() {
		task := svc.GetSpec().GetTask()
		if state.UsesShippedImage(task) && model.MeetsConstraints(n, task.GetPlacement()) {
			names = append(names, store.NameOf(svc))
		}
	}
	return names
}
