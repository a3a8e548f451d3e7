package state

import (
	"fmt"
	"regexp"
	"strings"

	"skep/api"
	"skep/api/skep"
)

// The values of SiteCheckLabel, besides a path.
const siteCheckOn, siteCheckOff = "on", "off"

// SiteCheckOff reports whether a service has turned off the checks of its ports and sites.
func SiteCheckOff(spec *api.ServiceSpec) bool {
	return serviceLabel(spec, SiteCheckLabel) == siteCheckOff
}

// SiteCheckPath returns the page that a service names for the check of its sites, or "".
func SiteCheckPath(spec *api.ServiceSpec) string {
	if value := serviceLabel(spec, SiteCheckLabel); strings.HasPrefix(value, "/") {
		return value
	}
	return ""
}

// PlainPath matches a path that needs no escaping, and has none of the placeholders of Traefik 2.
var PlainPath = regexp.MustCompile(`^/[\w./~@:+-]{0,252}$`)

// PlainPathRule describes PlainPath to users.
const PlainPathRule = "a path such as /healthz, without a query, of at most 253 letters, digits and characters of _./~@:+-"

func checkSiteCheck(labels map[string]string) error {
	value, given := labels[SiteCheckLabel]
	if !given || value == siteCheckOn || value == siteCheckOff || PlainPath.MatchString(value) {
		return nil
	}
	return fmt.Errorf("label %s is %.80q: must be on or off, or %s", SiteCheckLabel, value, PlainPathRule)
}

// SiteFindingsResource returns the resource that stores f. Its ID is SiteFindingsKind.
func SiteFindingsResource(f *skep.SiteFindings) (*api.Resource, error) {
	return resourceWith(SiteFindingsKind, SiteFindingsKind, SiteFindingsKind, f)
}

// SiteFindingsOf returns the findings that r stores, and false if r is nil or stores none.
func SiteFindingsOf(r *api.Resource) (*skep.SiteFindings, bool) {
	return payloadOf[*skep.SiteFindings](r, SiteFindingsKind)
}

// SiteHoldID returns the ID of the resource that stores the hold of a stack.
func SiteHoldID(stack string) string { return hashedID(SiteHoldKind, stack, "") }

// SiteHoldResource returns the resource that stores h.
func SiteHoldResource(h *skep.SiteHold) (*api.Resource, error) {
	return resourceWith(SiteHoldKind, SiteHoldID(h.Stack), SiteHoldID(h.Stack), h)
}

// SiteHoldOf returns the hold that r stores, and false if r is nil or stores none.
func SiteHoldOf(r *api.Resource) (*skep.SiteHold, bool) {
	return payloadOf[*skep.SiteHold](r, SiteHoldKind)
}
