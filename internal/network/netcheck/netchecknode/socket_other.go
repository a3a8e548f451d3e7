//go:build !linux

package netchecknode

import (
	"errors"
	"net"
	"syscall"
)

var errNotLinux = errors.New("its swarmd can probe only on Linux")

type socket struct {
	*net.IPConn
	family
}

func openSocket(family, uint32) (socket, error) { return socket{}, errNotLinux }

func (socket) allowFragments(bool) error { return errNotLinux }

func (socket) useTunnel() error { return errors.ErrUnsupported }

func useTunnel(syscall.RawConn) error { return errors.ErrUnsupported }
