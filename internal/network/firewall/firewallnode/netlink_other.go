//go:build !linux

package firewallnode

import (
	"errors"
	"net/netip"
)

func eachRoute(func(netip.Prefix, int) bool) error { return errors.ErrUnsupported }
