package userport

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/ca"
	"skep/internal/access/remote"
	"skep/internal/access/rights"
	"skep/internal/access/users"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fixture is a port with a manager whose Docker API prints the caller and then streams.
type fixture struct {
	rpc.Leadership
	*testing.T
	port    *Port
	addr    string
	users   *users.Server
	cutOff  atomic.Bool
	advance atomic.Int64 // of the port's clock
	running sync.WaitGroup
}

func (f *fixture) Leader() (rpc.LeaderInfo, <-chan struct{}) { return rpc.LeaderInfo{Self: true}, nil }

func (f *fixture) ReadBarrier(context.Context) error {
	if f.cutOff.Load() {
		return errors.New("no quorum")
	}
	return nil
}

// allowAll leaves the rights to the test.
type allowAll struct{ rpc.Guard }

func (allowAll) Unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	return next(ctx, req)
}

func newFixture(t *testing.T) *fixture {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	f := &fixture{T: t, addr: listener.Addr().String()}
	f.users = &users.Server{
		Store: store.NewLocal(store.Config{}), NewID: func() string { return model.NewID(rand.Reader) },
	}
	f.port = New(Config{
		Listener: listener, Names: []string{"swarm.example.com"}, Log: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return time.Now().Add(time.Duration(f.advance.Load())) },
	})
	f.running.Go(func() { f.port.Run(t.Context()) })
	t.Cleanup(f.running.Wait)
	return f
}

func (f *fixture) serve() *fixture {
	server := must(rpc.NewServer(
		rpc.Config{Credentials: Credentials(), Local: func() rpc.Identity { return rpc.Identity{} }, Guard: allowAll{}},
		func(r grpc.ServiceRegistrar) { skep.RegisterUsersServer(r, f.users) }))
	f.running.Go(func() {
		f.port.Serve(f.Context(), Manager{
			Store: f.users.Store, Leadership: f, Advertised: "192.0.2.1:4242", GRPC: server,
			Docker: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				fmt.Fprintln(w, rights.From(r.Context()).Name)
				http.NewResponseController(w).Flush()
				<-r.Context().Done()
			}),
			Reject: func(w http.ResponseWriter, _ *http.Request, err error) { fmt.Fprintln(w, err) },
			Denied: func(context.Context, string, error) {},
		})
	})
	f.await(func() bool { return f.port.serving.Load() != nil })
	return f
}

func (f *fixture) await(done func() bool) {
	for !done() {
		<-time.After(time.Millisecond)
	}
}

// create returns the certificate directory of a new user.
func (f *fixture) create(name string) string {
	key, dir := must(ca.NewKey()), f.TempDir()
	issued := must(f.users.CreateUser(f.Context(), &skep.CreateUserRequest{
		Name: name, Rights: &skep.Rights{Role: skep.Rights_READ}, Csr: must(key.Request()),
	}))
	for file, data := range map[string][]byte{
		remote.CAFile: issued.CaCertificate, remote.CertFile: issued.Certificate, remote.KeyFile: must(key.Reveal()),
	} {
		if err := os.WriteFile(filepath.Join(dir, file), data, 0o600); err != nil {
			f.Fatal(err)
		}
	}
	return dir
}

// dial connects as swarmctl does, and checks that the error contains want, or that there is none.
func (f *fixture) dial(dir, want string) {
	f.Helper()
	conn, err := must(remote.Parse("tcp://"+f.addr)).Dial(f.Context(), dir, io.Discard)
	if err == nil {
		conn.Close()
	}
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		f.Errorf("got %v, want %q", err, want)
	}
}

// get requests the Docker API as curl would, and returns the first line and the rest of the body.
func (f *fixture) get(dir string) (string, io.Reader) {
	config := must(remote.LoadCertificate(dir))
	config.NextProtos = []string{"h2", "http/1.1"}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	response := must(client.Get("https://" + f.addr)) //nolint:bodyclose // closed by the cleanup
	f.Cleanup(func() { response.Body.Close() })
	line := make([]byte, 200)
	n, _ := response.Body.Read(line)
	return strings.TrimSpace(string(line[:n])), response.Body
}

func TestRefusalsNameTheirCause(t *testing.T) {
	t.Parallel()
	f, foreign := newFixture(t), newFixture(t).create("ci")
	f.dial(foreign, "not a running manager")
	f.serve().dial(foreign, "has no users")
	own := f.create("ci")
	f.dial(foreign, "for another swarm")
	os.WriteFile(filepath.Join(foreign, remote.CAFile), must(os.ReadFile(filepath.Join(own, remote.CAFile))), 0o600)
	f.dial(foreign, "did not accept the certificate")
	f.dial(own, "")
	f.cutOff.Store(true)
	if got, _ := f.get(own); !strings.Contains(got, "has no leader") {
		t.Errorf("a manager without a leader answers %q", got)
	}
}

func TestHandshakesAreBounded(t *testing.T) {
	t.Parallel()
	f := newFixture(t).serve()
	dir := f.create("ci")
	var silent net.Conn
	for range maxHandshakesPerHost {
		silent = must(net.Dial("tcp", f.addr))
		defer silent.Close()
	}
	f.dial(dir, "too many TLS handshakes")
	if !f.port.beginHandshake("other") {
		t.Fatal("one host keeps another out")
	}
	silent.Close()
	f.await(func() bool { return f.port.beginHandshake("127.0.0.1") })
	f.port.endHandshake("127.0.0.1")
	f.dial(dir, "")

	p, admitted := New(Config{}), 0
	for i := range 2 * maxHandshakes {
		if p.beginHandshake(fmt.Sprint(i)) {
			admitted++
		}
	}
	if admitted != maxHandshakes {
		t.Errorf("%d handshakes from different hosts were admitted", admitted)
	}
}

func TestServerCertificateNames(t *testing.T) {
	t.Parallel()
	f := newFixture(t).serve()
	config := must(remote.LoadCertificate(f.create("ci")))
	for name, want := range map[string]bool{
		"127.0.0.1": true, "localhost": true, "192.0.2.1": true, "swarm.example.com": true, "other.example.com": false,
	} {
		config.ServerName = name
		conn, err := tls.Dial("tcp", f.addr, config)
		if err == nil {
			conn.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: got %v, want valid %t", name, err, want)
		}
	}
}

func TestMetadataDoesNotChangeTheUser(t *testing.T) {
	t.Parallel()
	f := newFixture(t).serve()
	secure := credentials.NewTLS(must(remote.LoadCertificate(f.create("ci"))))
	conn := must(grpc.NewClient(f.addr, grpc.WithTransportCredentials(secure)))
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(t.Context(), rights.MetadataKey, rights.Admin("root").Encode())
	if u := must(skep.NewUsersClient(conn).WhoAmI(ctx, &skep.WhoAmIRequest{})); u.Name != "ci" {
		t.Errorf("the caller is %v", u)
	}
}

func TestStreamsEndWithTheRights(t *testing.T) {
	t.Parallel()
	admin := &skep.Rights{Role: skep.Rights_ADMIN}
	for afterwards, revoke := range map[string]func(*fixture){
		"user ci was removed": func(f *fixture) {
			must(f.users.RemoveUser(f.Context(), &skep.RemoveUserRequest{Name: "ci"}))
		},
		"ci": func(f *fixture) {
			must(f.users.UpdateUser(f.Context(), &skep.UpdateUserRequest{Name: "ci", Rights: admin}))
		},
		"user ci expired": func(f *fixture) { // in a second, by the port's clock
			f.advance.Store(int64(time.Hour - time.Second))
			must(f.users.RenewUser(f.Context(), &skep.RenewUserRequest{
				Name: "ci", Ttl: durationpb.New(time.Hour), Csr: must(must(ca.NewKey()).Request()),
			}))
		},
	} {
		t.Run(afterwards, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t).serve()
			f.create("other")
			dir := f.create("ci")
			name, stream := f.get(dir)
			if name != "ci" {
				t.Fatalf("the caller is %q", name)
			}
			revoke(f)
			if _, err := io.ReadAll(stream); err == nil {
				t.Error("the stream ended as if it were complete")
			}
			if got, _ := f.get(dir); !strings.HasPrefix(got, afterwards) {
				t.Errorf("the next request got %q", got)
			}
		})
	}
}
