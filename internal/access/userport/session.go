package userport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/internal/access/rights"
	"skep/internal/access/users"
	"skep/store"
)

const (
	// closeDelay lets the response reach users who remove or change themselves.
	closeDelay = time.Second
	// refusedDelay is how long a client that is not admitted has to ask for the reason.
	refusedDelay = 10 * time.Second
	// expiryRecheck limits the effect of a clock that is set forward.
	expiryRecheck = time.Hour
	// recordPause is the least time between two reports of one session's certificate, so that long sessions
	// with different certificates do not keep displacing each other.
	recordPause = 30 * time.Minute
)

// session is a connection with a verified certificate.
type session struct {
	*tls.Conn
	manager *serving
	cert    *x509.Certificate
	now     func() time.Time
	ctx     context.Context // ends with the connection or the manager
	end     context.CancelFunc
	refusal error // why every request fails; set before a server gets the session
	// recording waits for recordUse, which must not delay a revocation.
	recording sync.WaitGroup
}

func newSession(conn *tls.Conn, m *serving, now func() time.Time) *session {
	s := &session{Conn: conn, manager: m, cert: conn.ConnectionState().PeerCertificates[0], now: now}
	s.ctx, s.end = context.WithCancel(m.ctx)
	return s
}

// sessionAddr carries a session past the wrappers that a gRPC server puts around a connection.
type sessionAddr struct {
	net.Addr
	session *session
}

func (s *session) RemoteAddr() net.Addr { return sessionAddr{s.Conn.RemoteAddr(), s} }

func (s *session) Close() error {
	defer s.end()
	return s.Conn.Close()
}

// caller returns the user with the current rights.
func (s *session) caller() (*rights.Caller, error) {
	if s.refusal != nil {
		return nil, s.refusal
	}
	u, err := users.Authenticate(s.manager.Store.Read(), s.cert, s.now())
	if err != nil {
		return nil, err
	}
	return &rights.Caller{
		UserID: u.GetId(), Name: u.GetName(), Rights: u.GetRights(), Expires: u.GetExpiresAt().AsTime(),
	}, nil
}

// run passes the session to its server, and returns when the connection must close.
func (s *session) run() {
	defer s.end()
	var admitted *rights.Caller
	if s.refusal = s.manager.catchUp(s.ctx); s.refusal == nil {
		if admitted, s.refusal = s.caller(); s.refusal != nil {
			id, name := users.Claimed(s.cert)
			s.manager.Denied(rights.With(s.ctx, &rights.Caller{UserID: id, Name: name}), "connect", s.refusal)
		}
	}
	server := s.manager.docker
	if s.ConnectionState().NegotiatedProtocol == grpcProtocol {
		server = s.manager.grpc
	}
	select {
	case server.conns <- s:
	case <-s.ctx.Done():
		return
	}
	delay := refusedDelay
	if admitted != nil {
		s.awaitRevocation(admitted)
		delay = closeDelay
	}
	select {
	case <-time.After(delay):
	case <-s.ctx.Done():
	}
}

// awaitRevocation returns when the user no longer has the admitted rights, or the session has ended.
// Until then it keeps the record of the certificate's use current.
func (s *session) awaitRevocation(admitted *rights.Caller) {
	_, changes := s.manager.Store.Subscribe(1, store.ObjectKey(store.KindResource, admitted.UserID))
	defer changes.Close()
	var nextRecord time.Time
	for {
		u, err := users.Authenticate(changes.Resync(), s.cert, s.now())
		if err != nil || !proto.Equal(u.GetRights(), admitted.Rights) {
			return
		}
		if users.UseIsNew(u, s.cert.NotAfter, s.now()) && !s.now().Before(nextRecord) {
			nextRecord = s.now().Add(recordPause)
			s.recording.Go(func() { s.recordUse(u) })
		}
		select {
		case <-changes.Ready():
		case <-time.After(min(u.GetExpiresAt().AsTime().Sub(s.now()), expiryRecheck)):
		case <-s.ctx.Done():
			return
		}
	}
}
