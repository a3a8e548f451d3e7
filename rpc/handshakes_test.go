package rpc

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials"

	"skep/model"
)

// from is a connection that only has a remote address, and can be read when free is closed.
type from struct {
	net.Conn
	addr string
	free <-chan struct{}
}

func (f from) Read([]byte) (int, error) {
	<-f.free
	return 0, io.EOF
}

func (f from) RemoteAddr() net.Addr { return address(f.addr) }

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

// patient shakes hands until there is something to read.
type patient struct {
	credentials.TransportCredentials
	begun chan string
}

func (p *patient) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	p.begun <- raw.RemoteAddr().String()
	_, err := raw.Read(nil)
	return nil, nil, err
}

func TestHandshakesAreLimitedPerPeer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		under, free := &patient{begun: make(chan string, 1000)}, make(chan struct{})
		p := newHandshakeLimiter(under)
		ended := make(chan error, 1000)
		shake := func(addr string) {
			_, _, err := p.ServerHandshake(from{addr: addr, free: free})
			ended <- err
		}
		for range handshakesPerPeer + 10 {
			go shake("10.0.0.1:1")
		}
		synctest.Wait()
		if n := len(under.begun); n != handshakesPerPeer {
			t.Fatalf("%d handshakes of one peer at once, want %d", n, handshakesPerPeer)
		}
		go shake("10.0.0.2:1")
		synctest.Wait()
		if n := len(under.begun); n != handshakesPerPeer+1 {
			t.Error("another peer has to wait for it")
		}
		time.Sleep(connectTimeout)
		synctest.Wait()
		for range 10 {
			if err := <-ended; model.KindOf(err) != model.Exhausted {
				t.Errorf("who waited too long got %v", err)
			}
		}
		close(free)
		synctest.Wait()
		if len(ended) != handshakesPerPeer+1 || len(p.peers) != 0 {
			t.Errorf("%d ended, %d peers are remembered", len(ended), len(p.peers))
		}
	})
}

// thinker works for a second in the middle of a handshake.
type thinker struct {
	credentials.TransportCredentials
	mu            sync.Mutex
	working, most int
}

func (c *thinker) work(more int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.working += more
	c.most = max(c.most, c.working)
}

func (c *thinker) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	_, err := raw.Read(nil)
	c.work(1)
	<-time.After(time.Second)
	c.work(-1)
	return nil, nil, err
}

func TestHandshakesLeaveOneProcessorFree(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		under, free := &thinker{}, make(chan struct{})
		p := newHandshakeLimiter(under)
		var all sync.WaitGroup
		for i := range 10 {
			all.Go(func() { _, _, _ = p.ServerHandshake(from{addr: fmt.Sprintf("10.0.0.%d:1", i), free: free}) })
		}
		synctest.Wait() // whoever waits for the other side is in nobody's way
		close(free)
		all.Wait()
		if want := min(10, max(1, runtime.GOMAXPROCS(0)-1)); under.most != want {
			t.Errorf("%d worked at once, want %d", under.most, want)
		}
	})
}
