package netcheck_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/netfault"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

const (
	data, esp = skep.Channel_CHANNEL_DATA, skep.Channel_CHANNEL_ESP
	tcp, udp  = skep.Channel_CHANNEL_GOSSIP_TCP, skep.Channel_CHANNEL_GOSSIP_UDP
)

func inSwarm(t *testing.T, nodes int, test func(*testing.T, *swarm)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, newSwarm(t, nodes)) })
}

func (s *swarm) network(name string, options map[string]string) {
	s.Draw(s.t, "network "+name+" subnet=10.0.1.0/24")
	edit(s, name, func(n *api.Network) { n.DriverState.Options = options })
}

func oneToTwo(lost func(packet) bool) func(packet) bool {
	return func(p packet) bool { return p.from == "n1" && p.to == "n2" && lost(p) }
}

func channel(c skep.Channel) func(packet) bool { return func(p packet) bool { return p.Channel == c } }

func TestFaultIsNamedWithin90SecondsAndEnds(t *testing.T) {
	t.Parallel()
	for want, lost := range map[string]func(packet) bool{
		"no UDP 4789":               channel(data),
		"no TCP 7946":               channel(tcp),
		"no UDP 7946":               channel(udp),
		"no ESP":                    channel(esp),
		"drops over 1400 bytes":     func(p packet) bool { return p.Size > 1410 },
		"fragments over 1420 bytes": func(p packet) bool { return p.Size > 1420 && !p.MayFragment },

		"no UDP 4789, no TCP 7946, no UDP 7946, no ESP": func(packet) bool { return true },
	} {
		t.Run(want, func(t *testing.T) {
			inSwarm(t, 4, func(_ *testing.T, s *swarm) {
				s.network("plain", nil)
				s.network("sealed", map[string]string{model.EncryptedOption: ""})
				s.set(func() { // a node that hangs prolongs every round
					s.fail = func(ctx context.Context, node string, _ int) error {
						if node == "n4" {
							<-ctx.Done()
						}
						return ctx.Err()
					}
				})
				s.wait(time.Minute)
				s.check() // the worst moment for a fault is just after a round
				s.lose(oneToTwo(lost))
				s.wait(90 * time.Second)
				s.expectStored("n1>n2 " + want)
				s.expectNoWrite(time.Hour)
				s.lose(nil)
				s.wait(70 * time.Second)
				s.expectStored("")
			})
		})
	}
}

func TestWrongSourceIsAFaultEvenIfItVaries(t *testing.T) {
	t.Parallel()
	for _, c := range []skep.Channel{data, esp} {
		t.Run(c.String(), func(t *testing.T) {
			inSwarm(t, 3, func(t *testing.T, s *swarm) {
				s.network("plain", nil)
				s.network("sealed", map[string]string{model.EncryptedOption: ""})
				s.set(func() {
					s.rewrite = func(p packet) string {
						if !oneToTwo(channel(c))(p) {
							return ""
						}
						return fmt.Sprint("10.9.0.", s.streams%256)
					}
				})
				s.wait(90 * time.Second)
				if got := text(s.stored().GetLinks()); !strings.HasPrefix(got, "n1>n2 wrong source 10.9.0.") || strings.Contains(got, ";") {
					t.Fatalf("stored links = %q", got)
				}
				s.expectNoWrite(time.Hour)
				s.set(func() { s.rewrite = nil })
				s.wait(70 * time.Second)
				s.expectStored("")
			})
		})
	}
}

func TestCheckShowsAFaultBeforeItHasLasted(t *testing.T) {
	inSwarm(t, 2, func(t *testing.T, s *swarm) {
		s.lose(oneToTwo(channel(data)))
		for range 3 {
			if r := s.check(); text(r.Links) != "n1>n2 no UDP 4789" || r.Problems[0].What != text(r.Links) {
				t.Fatalf("check = %v", r)
			}
		}
		if r, _ := s.server.CheckNetwork(t.Context(), &skep.CheckNetworkRequest{Cached: true}); r.Problems[0].What != "" {
			t.Errorf("the cached result has the problem %v", r.Problems[0])
		}
		s.lose(nil)
		s.expectNoWrite(time.Hour)
	})
}

func TestNoFalseAlarm(t *testing.T) {
	t.Parallel()
	everything := func(p packet) bool { return p.to == "n2" || p.from == "n2" }
	failAt := func(at int, err error) func(*swarm) {
		return func(s *swarm) {
			s.lost = everything
			s.fail = func(_ context.Context, node string, step int) error {
				if node == "n2" && step == at {
					return err
				}
				return nil
			}
		}
	}
	for name, test := range map[string]struct {
		arrange func(*swarm)
		reason  string // why n2 is not checked
	}{
		"healthy":                    {func(*swarm) {}, ""},
		"each first attempt is lost": {func(s *swarm) { s.lost = func(p packet) bool { return p.step == 2 } }, ""},
		"older swarmd":               {failAt(1, model.Errorf(model.Unimplemented, "upgrade it")), "upgrade it"},
		"engine restarts early":      {failAt(2, errRestarted), "restarted"},
		"engine restarts at the end": {failAt(5, errRestarted), "restarted"},
		"loopback address":           {func(s *swarm) { s.nodes["n2"].Addr = "127.0.0.1" }, "cannot use"},
		"link-local address":         {func(s *swarm) { s.nodes["n2"].DataPathAddr = "fe80::1" }, "cannot use"},
		"multicast address":          {func(s *swarm) { s.nodes["n2"].DataPathAddr = "224.0.0.1" }, "cannot use"},
		"no address":                 {func(s *swarm) { s.nodes["n2"].Addr = "" }, "cannot use"},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, 3, func(t *testing.T, s *swarm) {
				s.set(func() { test.arrange(s) })
				s.expectNoWrite(time.Hour)
				r, links := s.check(), 6
				if test.reason != "" {
					links = 2
				}
				v := netfault.VerdictOf(r)
				if len(r.Links) != links || v.Fault || v.Incomplete != (test.reason != "") || !strings.Contains(r.Nodes[1].Error, test.reason) {
					t.Errorf("verdict %+v on %v", v, r)
				}
			})
		})
	}
}

func TestFaultOutlastsWhatCannotShowItsRepair(t *testing.T) {
	inSwarm(t, 3, func(t *testing.T, s *swarm) {
		s.lose(oneToTwo(channel(data)))
		s.wait(time.Minute)
		s.expectStored("n1>n2 no UDP 4789")

		s.stop()
		s.lead()
		s.expectNoWrite(5 * time.Minute)

		s.Draw(t, "node n2 state=down")
		s.expectNoWrite(5 * time.Minute)
		if r := s.check(); r.Problems[0].What != "n1>n2 no UDP 4789" || r.Nodes[1].Error != "it is down" {
			t.Errorf("check = %v", r)
		}

		edit(s, "n2", func(n *api.Node) { n.Spec = pair.WithRecord(n, pair.Record{}).Spec })
		s.wait(2 * time.Minute)
		if _, exists := s.Store.Read().Resources.Get(state.NetworkFindingsKind); exists {
			t.Errorf("after the node was unpaired, the store has %v", s.stored())
		}
	})
}

func TestCallerHearsOfALeaderChange(t *testing.T) {
	inSwarm(t, 2, func(t *testing.T, s *swarm) {
		s.lose(channel(tcp))
		time.AfterFunc(time.Second, s.stop)
		for range 2 { // during a round, and after it
			if _, err := s.server.CheckNetwork(t.Context(), &skep.CheckNetworkRequest{}); model.KindOf(err) != model.Unavailable {
				t.Errorf("error = %v", err)
			}
		}
	})
}

func TestJoinStartsARound(t *testing.T) {
	inSwarm(t, 1, func(t *testing.T, s *swarm) {
		s.wait(time.Hour + 30*time.Second)
		if s.streams != 0 {
			t.Errorf("a lone node got %d requests", s.streams)
		}
		s.join(2)
		s.wait(6 * time.Second)
		if r, _ := s.server.CheckNetwork(t.Context(), &skep.CheckNetworkRequest{Cached: true}); len(r.Links) != 2 {
			t.Errorf("after the join: %v", r)
		}
	})
}

func TestCallersShareRounds(t *testing.T) {
	inSwarm(t, 2, func(t *testing.T, s *swarm) {
		var callers sync.WaitGroup
		for range 50 {
			callers.Go(func() { s.check() })
		}
		if callers.Wait(); s.streams > 2*2 {
			t.Errorf("%d streams, want at most two rounds", s.streams)
		}
	})
}

func TestProbesFollowTheNetworks(t *testing.T) {
	inSwarm(t, 2, func(t *testing.T, s *swarm) {
		expect := func(when, want string) {
			t.Helper()
			if got := text(s.check().Links); got != want {
				t.Errorf("%s: %q, want %q", when, got, want)
			}
		}
		s.lose(oneToTwo(channel(esp)))
		expect("without encryption", "")
		s.network("sealed", map[string]string{model.EncryptedOption: ""})
		s.lose(oneToTwo(channel(data)))
		expect("with only encrypted networks", "")

		s.lose(oneToTwo(func(p packet) bool { return p.Size > 8951 }))
		s.network("jumbo", map[string]string{state.MTUOption: "8951"})
		expect("with a network that fits exactly", "")
		s.network("larger", map[string]string{state.MTUOption: "9000"})
		expect("with a larger one", "n1>n2 drops over 8951 bytes")
	})
}

func TestClosedPortMustLast(t *testing.T) {
	inSwarm(t, 1, func(t *testing.T, s *swarm) {
		closed := func(ports ...string) { s.set(func() { s.nodes["n1"].ClosedPorts = ports }) }
		closed("8080/tcp", "9000/tcp", "8443/tcp")
		s.Draw(t, "network ingress subnet=10.0.0.0/24 ingress\nservice web port=ingress:8080 port=9000")
		s.Draw(t, "service idle replicas=0 port=ingress:8443")
		s.Settle(t)
		s.expectNoWrite(5 * time.Minute) // no task runs yet
		for _, task := range s.Tasks() {
			s.Report(t, task.Id, api.TaskState_RUNNING)
		}
		s.expectNoWrite(85 * time.Second)
		s.wait(70 * time.Second)
		if nodes := s.stored().Nodes; len(nodes) != 1 || !slices.Equal(nodes[0].ClosedPorts, []string{"8080/tcp"}) {
			t.Fatalf("stored nodes = %v", nodes)
		}
		s.expectNoWrite(time.Hour)
		closed()
		if s.wait(time.Minute); len(s.stored().Nodes) != 0 {
			t.Errorf("after the repair: %v", s.stored())
		}
	})
}

func TestOnlyPublicAddressesAreStored(t *testing.T) {
	inSwarm(t, 3, func(t *testing.T, s *swarm) {
		s.set(func() { s.nodes["n2"].DataPathAddr, s.nodes["n3"].DataPathAddr = "203.0.113.2", "100.64.0.3" })
		s.wait(time.Minute)
		if nodes := s.stored().Nodes; len(nodes) != 1 || nodes[0].NodeId != "n2" || nodes[0].DataPathAddr != "203.0.113.2" {
			t.Errorf("stored nodes = %v", nodes)
		}
	})
}

// With -v, this prints the figures of docs/contributing/benchmarks.md.
func TestCostIsLinear(t *testing.T) {
	t.Parallel()
	for _, n := range []int{2, 3, 5, 9, 10, 100, 1000} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			inSwarm(t, n, func(t *testing.T, s *swarm) {
				r, peers := s.check(), min(n-1, 8)
				t.Logf("%d links, %d messages, %d probes", len(r.Links), s.messages, s.sends)
				if len(r.Links) != n*peers || s.streams != n || s.messages != 6*n || s.sends != 3*n*peers || r.Sampled != (n > 9) {
					t.Errorf("%d streams, sampled: %v", s.streams, r.Sampled)
				}
			})
		})
	}
}

func TestSamplesCoverAllLinksAndKeepAFault(t *testing.T) {
	const n = 30
	inSwarm(t, n, func(t *testing.T, s *swarm) {
		var links []*skep.ProbedLink
		for range 4 {
			links = append(links, s.check().Links...)
		}
		if got := len(netfault.NewMatrix(links)); got != n*(n-1) {
			t.Errorf("four rounds covered %d links", got)
		}
		s.lose(oneToTwo(channel(udp)))
		s.wait(5 * time.Minute)
		s.expectStored("n1>n2 no UDP 7946")
		s.lose(nil)
		s.check()
		s.expectStored("")

		s.lose(channel(data))
		s.wait(10 * time.Minute)
		if got := len(s.stored().Links); got < n || got > 8*n {
			t.Errorf("with all links broken, %d are stored", got)
		}
		s.expectNoWrite(10 * time.Minute)
	})
}
