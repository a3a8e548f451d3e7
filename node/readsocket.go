package node

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"skep/internal/access/rights"
)

// ReadSocketPath returns the path of the Docker API socket that has the read role, given the path of
// the unrestricted one.
func ReadSocketPath(dockerAPI string) string {
	return strings.TrimSuffix(dockerAPI, ".sock") + "-read.sock"
}

// serveReadSocket serves the Docker API with the read role until stop is called. A node that cannot
// create the socket runs without it, and gets no task that needs it.
func (n *node) serveReadSocket(ctx context.Context, handler http.Handler) (stop func()) {
	cfg := n.cfg
	cfg.DockerAPI, cfg.DockerAPIListener = ReadSocketPath(cfg.DockerAPI), cfg.DockerReadListener
	socket, err := listenDockerAPI(cfg)
	if err != nil {
		n.cfg.Log.WarnContext(ctx, "cannot serve the read-only Docker socket", slog.Any("error", err))
		return func() {}
	}
	n.readSocket = socket
	server := &http.Server{Handler: handler, ConnContext: withProcess, ReadHeaderTimeout: time.Minute}
	return n.serveDockerSocket(rights.With(ctx, rights.ReadSocket()), socket, server)
}
