//go:build !linux

package sockettable

import (
	"errors"
	"net/netip"
)

// QueryTCPListeners is [Listeners] for the tables tcp and tcp6 of the calling thread's network namespace.
func QueryTCPListeners(func(netip.AddrPort) error) error { return errors.ErrUnsupported }
