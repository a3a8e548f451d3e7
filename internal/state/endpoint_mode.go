package state

import "skep/api"

// SuppliedDNSRR reports whether spec has SuppliedDNSRRLabel.
func SuppliedDNSRR(spec *api.ServiceSpec) bool {
	return serviceLabel(spec, SuppliedDNSRRLabel) == "true"
}
