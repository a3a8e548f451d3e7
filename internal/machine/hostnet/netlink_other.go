//go:build !linux

package hostnet

import (
	"errors"
	"net/netip"
)

func (nftables) delete() error { return errors.ErrUnsupported }

func eachRoute(func(netip.Prefix, int) bool) error { return errors.ErrUnsupported }
