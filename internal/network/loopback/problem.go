package loopback

import (
	"fmt"
	"net/netip"
	"strings"
)

// PortsError says which ports of an engine are not served. It reaches the managers as text, in the pairing record.
type PortsError string

const (
	separator = "; "
	notServed = " of service %s is not served: "
)

func (e PortsError) Error() string { return string(e) }

func (e PortsError) with(service string, address netip.AddrPort, cause error) PortsError {
	if e != "" {
		e += separator
	}
	return e + PortsError(fmt.Sprintf("the loopback port %s"+notServed+"free it, or choose another: %v", address, service, cause))
}

// About returns the part that concerns a service, or "".
func (e PortsError) About(service string) string {
	for part := range strings.SplitSeq(string(e), separator) {
		if strings.Contains(part, fmt.Sprintf(notServed, service)) {
			return part
		}
	}
	return ""
}
