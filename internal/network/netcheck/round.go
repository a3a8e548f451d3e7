package netcheck

import (
	"context"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/network/encryption"
	"skep/internal/network/gossipwire"
)

const (
	// passes is how often a lost probe is sent in a round.
	passes = 2
	// transitTime is how long the leader waits for packets that are still on their way.
	transitTime = 300 * time.Millisecond
)

// round is one check of the network.
type round struct {
	needs
	members []*member
	tunnels *encryption.Swarm
	// trials are the results for the tunnels that carry no traffic yet.
	trials []*skep.ProbedLink
	// number marks the packets. It is 0 if there is no link to probe.
	number uint32
	lastID uint32
}

// run has the members probe each other, and returns the links that were checked.
func (r *round) run(ctx context.Context, converse Converse, turn int, watched []linkID) ([]*skep.ProbedLink, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if len(active(r.members)) > 1 {
		r.number = gossipwire.NewRound()
	}
	r.each(func(m *member) {
		var own context.Context
		own, m.hangUp = context.WithCancel(ctx)
		m.roundTrip = converse(own, m.machine)
		m.greet(&skep.NodeProbe{Round: r.number, PublishedPorts: r.published})
	})
	links := withTunnels(chooseLinks(active(r.members), turn, watched), r.tunnels)
	for range passes {
		if queued, err := r.queue(links); err != nil {
			return nil, err
		} else if !queued {
			break
		}
		r.each((*member).flush)
		select {
		case <-ctx.Done():
		case <-time.After(transitTime):
		}
		r.each((*member).flush)
	}
	var results []*skep.ProbedLink
	for _, l := range links {
		if !l.checked() {
			continue
		}
		if l.isTrial {
			r.trials = append(r.trials, l.result(r.needs))
		} else {
			results = append(results, l.result(r.needs))
		}
	}
	return results, ctx.Err()
}

// each calls f concurrently for the active members.
func (r *round) each(f func(*member)) {
	var calls sync.WaitGroup
	for _, m := range active(r.members) {
		calls.Go(func() { f(m) })
	}
	calls.Wait()
}

// queue puts the pending tests of the links into the outboxes, and reports whether there were any.
func (r *round) queue(links []*link) (queued bool, _ error) {
	for _, l := range links {
		if !l.checked() {
			continue
		}
		for _, t := range l.pending(r.needs) {
			if _, repeated := l.sent[t]; !repeated {
				r.lastID++
				l.sent[t] = r.lastID
			}
			probe, err := r.probe(t, l.sent[t], l.to)
			if err != nil {
				return false, err
			}
			probe.Encrypted = l.tunnelMTU > 0 && t.channel != skep.Channel_CHANNEL_ESP
			l.from.outbox, queued = append(l.from.outbox, probe), true
		}
	}
	return queued, nil
}

func (r *round) probe(t test, id uint32, to *member) (p *skep.Probe, err error) {
	p = &skep.Probe{Id: id, Channel: t.channel, Size: t.size, MayFragment: !t.whole}
	switch t.channel {
	case skep.Channel_CHANNEL_DATA:
		p.Addr, p.Port = to.DataPathAddr, r.dataPathPort
	case skep.Channel_CHANNEL_ESP:
		p.Addr = to.DataPathAddr
	case skep.Channel_CHANNEL_GOSSIP_TCP:
		p.Addr, p.Port = to.Addr, gossipwire.Port
	case skep.Channel_CHANNEL_GOSSIP_UDP:
		p.Addr, p.Port = to.Addr, gossipwire.Port
		p.Sealed, err = gossipwire.SealProbe(r.keys, r.number, id)
	}
	return p, err
}
