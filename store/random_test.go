package store_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"skep/api"
	"skep/model"
	"skep/store"
	"skep/store/storetest"
)

// group simulates managers that share a log, without consensus. Entries in log are committed;
// the leader's held proposals may or may not be.
type group struct {
	members []*member
	leader  *member
	term    uint64
	log     []logged // entry i has index i+1
	sent    []*sent
	// installed is set once a member installs a snapshot, which can leave its pending writes with
	// an unknown outcome.
	installed bool
	seen      []seen
}

// seen is a snapshot held by a reader, with its hash when it was read.
type seen struct {
	state *store.Snapshot
	hash  string
}

// logged is a committed entry; without data it is not for the store.
type logged struct {
	term uint64
	data []byte
}

type member struct {
	name    string
	store   *store.Store
	held    heldLog
	applied int
}

// sent is a transaction and the object that shows whether it was committed.
type sent struct {
	marker  string
	pending *store.Pending
}

func (g *group) catchUp(t *rapid.T, m *member, to int) {
	if rapid.Bool().Draw(t, "all at once") && m.applied < to {
		var entries []store.Entry
		for i, e := range g.log[m.applied:to] {
			if e.data != nil {
				entries = append(entries, store.Entry{Index: uint64(m.applied + i + 1), Term: e.term, Data: e.data})
			}
		}
		if err := m.store.Apply(entries...); err != nil {
			t.Fatalf("%s: %v", m.name, err)
		}
		m.store.Applied(uint64(to), g.log[to-1].term)
		m.applied = to
	}
	for ; m.applied < to; m.applied++ {
		e := g.log[m.applied]
		if e.data != nil {
			if err := m.store.Apply(store.Entry{Index: uint64(m.applied + 1), Term: e.term, Data: e.data}); err != nil {
				t.Fatalf("%s: %v", m.name, err)
			}
		}
		m.store.Applied(uint64(m.applied+1), e.term)
	}
}

// propose runs a transaction of random writes plus a marker object.
func (g *group) propose(t *rapid.T) {
	marker := fmt.Sprint("marker", len(g.sent))
	p, err := g.leader.store.Propose(func(tx *store.Tx) error {
		for range rapid.IntRange(0, 3).Draw(t, "writes") {
			storetest.AnyWrite(t, tx)
		}
		return tx.Create(&api.Config{Id: marker})
	})
	if err != nil {
		t.Fatalf("propose %s on %s: %v", marker, g.leader.name, err)
	}
	g.sent = append(g.sent, &sent{marker, p})
}

// fail runs a transaction of random writes that returns an error.
func (g *group) fail(t *rapid.T) {
	no := errors.New("no")
	if _, err := g.leader.store.Propose(func(tx *store.Tx) error {
		for range rapid.IntRange(0, 3).Draw(t, "writes") {
			storetest.AnyWrite(t, tx)
		}
		return no
	}); !errors.Is(err, no) {
		t.Fatalf("got %v, want the transaction's error", err)
	}
}

func hashOf(t *rapid.T, s *store.Snapshot) string {
	h, err := s.Hash()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(h)
}

func (g *group) look(t *rapid.T) {
	s := g.leader.store.Proposed()
	g.seen = append(g.seen, seen{s, hashOf(t, s)})
}

// accept commits the leader's first n held proposals.
func (g *group) accept(t *rapid.T, n int) {
	for range n {
		data := g.leader.held.pop()
		g.log = append(g.log, logged{g.term, data})
		var req api.InternalRaftRequest
		if err := proto.Unmarshal(data, &req); err != nil {
			t.Fatal(err)
		}
		for _, a := range req.Action {
			if c := a.GetConfig(); c != nil && c.Meta.GetVersion().GetIndex() > uint64(len(g.log)) {
				t.Fatalf("version %d is above its entry's index %d", c.Meta.Version.Index, len(g.log))
			}
		}
	}
}

func (g *group) elect(t *rapid.T) {
	g.accept(t, rapid.IntRange(0, g.leader.held.len()).Draw(t, "of the old leader's entries survive"))
	g.leader.store.Follow()
	lost := g.leader.held.held
	g.leader.store.Refused(lost[rapid.IntRange(0, len(lost)).Draw(t, "of the others were in the log"):])
	g.leader.held.held = nil
	g.leader = rapid.SampledFrom(g.members).Draw(t, "leader")
	g.term++
	g.log = append(g.log, logged{term: g.term}) // the new leader's empty entry
	g.catchUp(t, g.leader, len(g.log))
	g.leader.held.term = g.term
	g.leader.store.Lead(g.term)
}

// Across leader changes, committed writes reach every manager, refused writes reach none, and
// managers at the same index are equal.
func TestReplicasConverge(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		g := &group{term: 1}
		for _, name := range []string{"a", "b", "c"} {
			m := &member{name: name}
			m.store = store.New(store.Config{Log: &m.held, Freeze: true})
			m.held.store, m.held.term, m.held.busy = m.store, 1, true
			g.members = append(g.members, m)
		}
		g.leader = g.members[0]
		g.leader.store.Lead(1)
		t.Repeat(map[string]func(*rapid.T){
			"propose": g.propose,
			"fail":    g.fail,
			"look":    g.look,
			"gather":  func(*rapid.T) { g.leader.held.gather() },
			"accept": func(t *rapid.T) {
				g.accept(t, rapid.IntRange(0, g.leader.held.len()).Draw(t, "entries"))
			},
			"apply": func(t *rapid.T) {
				m := rapid.SampledFrom(g.members).Draw(t, "member")
				g.catchUp(t, m, rapid.IntRange(m.applied, len(g.log)).Draw(t, "to"))
			},
			"another entry": func(*rapid.T) { g.log = append(g.log, logged{term: g.term}) },
			"elect":         g.elect,
			"snapshot": func(t *rapid.T) {
				from, to := rapid.SampledFrom(g.members).Draw(t, "from"), rapid.SampledFrom(g.members).Draw(t, "to")
				if to == g.leader || from.applied <= to.applied {
					t.Skip("nothing to install")
				}
				var b bytes.Buffer
				if _, err := from.store.Read().WriteTo(&b); err != nil {
					t.Fatal(err)
				}
				if err := to.store.Restore(&b); err != nil {
					t.Fatal(err)
				}
				to.applied, g.installed = from.applied, true
				to.store.Applied(uint64(to.applied), g.log[to.applied-1].term)
			},
		})
		g.elect(t) // resolve in-flight proposals
		want, err := g.leader.store.Read().Hash()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range g.members {
			g.catchUp(t, m, len(g.log))
			if got, err := m.store.Read().Hash(); err != nil || got != want {
				t.Fatalf("%s differs from %s (%v)", m.name, g.leader.name, err)
			}
			m.store.CheckFrozen()
		}
		for i, x := range g.seen {
			if hashOf(t, x.state) != x.hash {
				t.Fatalf("state %d that was seen has changed", i)
			}
		}
		for _, x := range g.sent {
			err := x.pending.Wait(context.Background())
			_, there := g.leader.store.Read().Configs.Get(x.marker)
			switch {
			case err == nil && !there:
				t.Fatalf("%s was acknowledged and is lost", x.marker)
			case err != nil && model.KindOf(err) == model.Unavailable && there:
				t.Fatalf("%s was reported as refused but exists: %v", x.marker, err)
			case model.KindOf(err) == model.Unknown && !g.installed:
				t.Fatalf("%s: outcome unknown although the whole log is applied: %v", x.marker, err)
			case err != nil && model.KindOf(err) != model.Unavailable && model.KindOf(err) != model.Unknown:
				t.Fatalf("%s: %v", x.marker, err)
			}
		}
	})
}
