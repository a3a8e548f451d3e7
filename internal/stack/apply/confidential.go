package apply

import (
	"skep/api"
	"skep/internal/access/redact"
	"skep/store"
)

// confidentialValues returns what a plan must hide of a service's new and old spec. Plans end up in
// CI logs, and stack files often put one password into a variable, a command and a health check.
func (d *Deployment) confidentialValues(s *store.Snapshot, spec, old *api.ServiceSpec) redact.Values {
	if d.stackValues == nil {
		d.stackValues = redact.OfStack(s, d.Specs()...)
		d.stackValues.Merge(redact.NewFinder(s).Stack(d.Options.Name))
	}
	return redact.Of(s, d.stackValues, spec, old)
}
