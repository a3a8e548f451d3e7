package dashboard

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
)

// Endpoint is the address of a dashboard and its optional TLS files. The zero value means none.
type Endpoint struct{ Addr, CertFile, KeyFile string }

// Check validates e without opening anything.
func (e Endpoint) Check() error {
	host, _, err := net.SplitHostPort(e.Addr)
	switch {
	case e == Endpoint{}:
		return nil
	case e.Addr == "":
		return errors.New("--ui-cert or --ui-key without --listen-ui: specify the dashboard's address")
	case err != nil:
		return fmt.Errorf("--listen-ui %q is not an address: use HOST:PORT, such as 127.0.0.1:8420", e.Addr)
	case (e.CertFile == "") != (e.KeyFile == ""):
		return errors.New("--ui-cert and --ui-key: give both or neither")
	case e.CertFile == "" && !isLoopback(host):
		return fmt.Errorf("--listen-ui %s would send tokens over the network unencrypted: set --ui-cert and --ui-key, or use a loopback address such as 127.0.0.1:8420", e.Addr)
	}
	return nil
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

// namesLoopback is isLoopback for a Host header.
func namesLoopback(header string) bool { return isLoopback((&url.URL{Host: header}).Hostname()) }

// Listener is an open Endpoint.
type Listener struct {
	net.Listener
	endpoint    Endpoint
	certificate atomic.Pointer[tls.Certificate] // nil without TLS
	// reloadFailed limits the log to one warning for a series of failed reloads.
	reloadFailed atomic.Bool
	log          *slog.Logger
}

// Listen opens an endpoint that has passed Check.
func (e Endpoint) Listen(ctx context.Context, log *slog.Logger) (*Listener, error) {
	l := &Listener{endpoint: e, log: log}
	if e.CertFile != "" {
		if err := l.loadCertificate(); err != nil {
			return nil, err
		}
	}
	addr := e.Addr
	if host, port, _ := net.SplitHostPort(addr); strings.EqualFold(host, "localhost") {
		addr = net.JoinHostPort("127.0.0.1", port) // a resolver could return any address
	}
	var err error
	if l.Listener, err = (&net.ListenConfig{}).Listen(ctx, "tcp", addr); err != nil {
		return nil, fmt.Errorf("listen on %s: %w; choose another address with --listen-ui", e.Addr, err)
	}
	if e.CertFile != "" {
		l.Listener = tls.NewListener(l.Listener, &tls.Config{GetCertificate: l.currentCertificate, NextProtos: []string{"h2", "http/1.1"}})
	}
	return l, nil
}

func (l *Listener) loadCertificate() error {
	c, err := tls.LoadX509KeyPair(l.endpoint.CertFile, l.endpoint.KeyFile)
	if err != nil {
		return fmt.Errorf("load --ui-cert %s and --ui-key %s: %w", l.endpoint.CertFile, l.endpoint.KeyFile, err)
	}
	if len(c.Leaf.DNSNames)+len(c.Leaf.IPAddresses) == 0 {
		return fmt.Errorf("--ui-cert %s names no host: issue it with a subject alternative name", l.endpoint.CertFile)
	}
	l.certificate.Store(&c)
	return nil
}

// currentCertificate rereads the files for each connection, so that a renewal needs no restart.
func (l *Listener) currentCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	err := l.loadCertificate()
	reported := l.reloadFailed.Swap(err != nil)
	if err != nil && !reported {
		l.log.WarnContext(hello.Context(), "the dashboard keeps its previous certificate", slog.Any("error", err))
	}
	return l.certificate.Load(), nil
}

// URL returns an address at which a browser can open the dashboard.
func (l *Listener) URL() string {
	host, port, _ := net.SplitHostPort(l.Addr().String())
	c := l.certificate.Load()
	if c == nil {
		return "http://" + net.JoinHostPort(host, port) + "/"
	}
	switch leaf := c.Leaf; {
	case leaf.VerifyHostname(host) == nil:
	case len(leaf.DNSNames) > 0:
		host = strings.Replace(leaf.DNSNames[0], "*", "HOST", 1)
	default:
		host = leaf.IPAddresses[0].String()
	}
	return "https://" + net.JoinHostPort(host, port) + "/"
}

// servesHost reports whether a Host header names this listener, which defeats DNS rebinding. The
// port is ignored, because an SSH tunnel may change it.
func (l *Listener) servesHost(header string) bool {
	host, c := (&url.URL{Host: header}).Hostname(), l.certificate.Load()
	return isLoopback(host) || c != nil && c.Leaf.VerifyHostname(host) == nil
}
