package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/coreos/go-systemd/v22/activation"

	"skep/node"
)

// useActivatedSocket makes the node serve the Docker API on the socket passed by systemd, if there is
// one. The read-only socket may follow it.
func useActivatedSocket(cfg *node.Config) error {
	listeners, err := activation.Listeners()
	if err != nil {
		return fmt.Errorf("socket activation: %w", err)
	}
	if len(listeners) == 0 {
		return nil
	}
	l := listeners[0]
	if len(listeners) == 2 && l != nil && listeners[1] != nil &&
		listeners[1].Addr().String() == node.ReadSocketPath(l.Addr().String()) {
		cfg.DockerReadListener, listeners = listeners[1], listeners[:1]
	}
	if len(listeners) > 1 || l == nil || l.Addr().Network() != "unix" || !filepath.IsAbs(l.Addr().String()) {
		return errors.New("socket activation: the Docker API has no authentication and is only served on one unix socket file; give the socket unit a single ListenStream=PATH")
	}
	cfg.DockerAPI, cfg.DockerAPIListener = cmp.Or(cfg.DockerAPI, l.Addr().String()), l
	return nil
}
