package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"skep/internal/machine/loopback"
	shared "skep/internal/state"
	"skep/model"
)

// imageServer returns the functions that start and stop serving shipped images to the paired engine. start does
// nothing once it has succeeded.
func (p *pairer) imageServer() (start func() error, stop func()) {
	server := &http.Server{
		Handler: loopback.Registry(p.imageSources), ReadHeaderTimeout: time.Minute, IdleTimeout: time.Minute,
		ErrorLog: slog.NewLogLogger(p.cfg.Log.Handler(), slog.LevelDebug),
	}
	var running sync.WaitGroup
	listening := false
	start = func() error {
		if listening {
			return nil
		}
		l, err := p.conn.machine.ListenRemote(shared.ImageHost)
		if err != nil {
			return listenProblem(err)
		}
		listening = true
		running.Go(func() { _ = server.Serve(l) }) // it retries temporary errors, and so ends only with Close
		return nil
	}
	return start, func() {
		_ = server.Close()
		running.Wait()
	}
}

// listenProblem replaces the advice of a failure to listen, because no flag changes this port.
func listenProblem(err error) error {
	switch {
	case model.KindOf(err) == model.Precondition: // see rpc.ListenRemote
		return fmt.Errorf("another program listens on %s, which its swarmd needs", shared.ImageHost)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("its swarmd needs root or CAP_NET_BIND_SERVICE to listen on %s", shared.ImageHost)
	}
	return fmt.Errorf("its swarmd cannot listen on %s: %w", shared.ImageHost, err)
}

// imageSources returns the managers, beginning with the local one.
func (p *pairer) imageSources() []loopback.Dial {
	var sources []loopback.Dial
	if p.role.addr.Load() != nil {
		sources = append(sources, p.socket.dial)
	}
	for _, peer := range p.conn.managers.Peers() {
		if peer.GetPeer().GetNodeId() != p.conn.identity.NodeID() {
			sources = append(sources, func() (*grpc.ClientConn, error) { return p.conn.dialManager(peer.GetPeer().GetAddr()) })
		}
	}
	return sources
}
