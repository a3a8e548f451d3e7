package engines

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/gossipwire"
	"skep/internal/network/netcheck/netchecknode"
)

// probedEngine stands in for an engine on the loopback interface.
type probedEngine struct {
	addr   string
	socket atomic.Uint64
}

func (e *probedEngine) Addresses(context.Context) (string, string, error) { return e.addr, e.addr, nil }

func (e *probedEngine) GossipSocket() uint64 { return e.socket.Load() }

// TestProbePackets is here because raw sockets need root. The engines of the scripts have no IPv6.
func TestProbePackets(t *testing.T) {
	t.Parallel()
	endAfterHang(t)
	if err := run("ip", "link", "set", "lo", "up"); err != nil {
		t.Fatal(err)
	}
	for _, addr := range []string{"127.0.0.1", "::1"} {
		t.Run(addr, func(t *testing.T) {
			t.Parallel()
			engine, round := &probedEngine{addr: addr}, gossipwire.NewRound()
			engine.socket.Store(1)
			keys := []*api.EncryptionKey{{Subsystem: gossipwire.Subsystem, Key: make([]byte, 16)}}
			gossip := func(round, id uint32) *skep.Probe {
				sealed := must(gossipwire.SealProbe(keys, round, id))
				return &skep.Probe{Id: id, Channel: skep.Channel_CHANNEL_GOSSIP_UDP, Addr: addr, Port: 7946, Sealed: sealed}
			}
			steps, answers := make(chan *skep.NodeProbe, 1), make(chan *skep.NodeProbed)
			var failure error
			var serving sync.WaitGroup
			serving.Go(func() {
				defer close(answers)
				failure = netchecknode.Serve(t.Context(), engine, &skep.NodeProbe{Round: round}, steps,
					func(answer *skep.NodeProbed) error { answers <- answer; return nil })
			})
			t.Cleanup(serving.Wait)
			<-answers
			steps <- &skep.NodeProbe{Probes: []*skep.Probe{
				{Id: 1, Channel: skep.Channel_CHANNEL_DATA, Addr: addr, Port: 4789, Size: 1500},
				{Id: 2, Channel: skep.Channel_CHANNEL_ESP, Addr: addr, MayFragment: true},
				gossip(round, 3),
				gossip(round+1, 4), // of another round
				{Id: 5, Channel: skep.Channel_CHANNEL_GOSSIP_TCP, Addr: addr, Port: 1},
			}}
			for answer := range answers {
				if arrived := answer.GetArrived(); len(arrived) >= 3 {
					if !slices.Equal(arrived, []uint32{1, 2, 3}) {
						t.Errorf("arrived: %v", arrived)
					}
					if want := map[uint32]string{1: addr, 2: addr, 3: addr}; !maps.Equal(answer.GetSources(), want) {
						t.Errorf("sources: %v", answer.GetSources())
					}
					engine.socket.Store(2)
				}
				steps <- &skep.NodeProbe{}
			}
			if !strings.Contains(failure.Error(), "restarted during the check") {
				t.Errorf("the round ended with: %v", failure)
			}
		})
	}
}
