package apply

import (
	"skep/api"
	"skep/internal/access/redact"
	"skep/store"
)

func (d *Deployment) ConfidentialValues(s *store.Snapshot, spec, old *api.ServiceSpec) redact.Values {
	return d.confidentialValues(s, spec, old)
}
