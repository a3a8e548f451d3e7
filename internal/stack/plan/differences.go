package plan

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/stack/remark"
	"skep/internal/stack/specdiff"
	"skep/internal/state"
	"skep/model"
)

// This file says where a service behaves differently than under Compose.

// addAddressWarnings warns if svc has a Traefik IP allow list, and any Traefik service in the swarm publishes a port
// through the routing mesh. svc itself need not use the mesh. The mesh gives every client a private address, so an allow
// list of private ranges then admits everyone.
func (s *simulation) addAddressWarnings(c *skep.StackChange, svc *api.Service) {
	if !hasAllowList(svc) {
		return
	}
	for other := range s.Store.Read().Services.All() {
		if usesMesh(other) && strings.Contains(other.GetSpec().GetTask().GetContainer().GetImage(), "traefik") {
			remark.Add(c, remark.Remark{
				Code: remark.HiddenAddress, Standing: true,
				Text: "ISOLATION IS LOST: Traefik gets its requests through the routing mesh, which gives every " +
					"client a private address, so an allow list of private ranges admits everyone",
				Next: "publish the proxy's ports with mode: host",
			})
			return
		}
	}
}

func usesMesh(svc *api.Service) bool {
	return slices.ContainsFunc(svc.GetSpec().GetEndpoint().GetPorts(), func(p *api.PortConfig) bool {
		return p.PublishMode == api.PortConfig_INGRESS
	})
}

func hasAllowList(svc *api.Service) bool {
	for key := range svc.GetSpec().GetAnnotations().GetLabels() {
		if key = strings.ToLower(key); strings.Contains(key, ".ipallowlist.") || strings.Contains(key, ".ipwhitelist.") {
			return true
		}
	}
	return false
}

// addRestartWarnings explains two restarts that need no edit of the Compose files: Skep supplies a default start period,
// or the tag of a service with data now names another image. old is nil for a new service. The caller skips this check for
// a rollback, which restores stored specs without resolving tags or applying defaults.
func addRestartWarnings(c *skep.StackChange, old, svc *api.Service) {
	if old == nil {
		return
	}
	changed := slices.DeleteFunc(slices.Clone(c.Fields), func(f *skep.FieldChange) bool { return specdiff.SectionOf(f.Path) != specdiff.SectionTask })
	before, after := old.GetSpec().GetTask().GetContainer(), svc.GetSpec().GetTask().GetContainer()
	if len(changed) == 1 && state.IsProject(svc.GetSpec()) && before.GetHealthcheck().GetStartPeriod().AsDuration() == 0 &&
		after.GetHealthcheck().GetStartPeriod().AsDuration() == compose.DefaultStartPeriod {
		remark.Add(c, remark.Remark{
			Code: remark.StartPeriod, Severity: remark.Note,
			Text: "it restarts only to get a start period, which Skep now supplies where a health check has none",
			Next: "set healthcheck.start_period to 0s to do without",
		})
	}
	oldTag, oldDigest, _ := strings.Cut(before.GetImage(), "@")
	tag, digest, _ := strings.Cut(after.GetImage(), "@")
	written := svc.GetSpec().GetAnnotations().GetLabels()[compose.ImageLabel]
	moved := tag == oldTag && oldDigest != "" && digest != "" && digest != oldDigest && !strings.Contains(written, "@")
	if moved && !state.IsShipped(tag) && claims.HasLocalData(svc) && !model.Job(svc.GetSpec()) {
		remark.Add(c, remark.Remark{
			Code: remark.MovedTag,
			Text: "the tag " + tag + " now names another image, which will run on the existing data",
			Next: "if that may be a new major version, name a version in the tag, or set pull_policy: missing",
		})
	}
}
