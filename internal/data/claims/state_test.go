package claims

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

// situation is the claim or record of db.1 on node a, and what the nodes a and b report.
type situation struct {
	claim *skep.VolumeClaim
	// a and b are nil if the node sends no report.
	a, b           *skep.VolumeReport
	serviceRemoved bool
	// other is one more claim.
	other *skep.VolumeClaim
}

func reportOf(id string, marks ...*skep.VolumeMark) *skep.VolumeReport {
	return &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "data", Record: &skep.VolumeRecord{Id: id, Marks: marks}}}}
}

func markLeftFor(hostname string) *skep.VolumeMark {
	return &skep.VolumeMark{Source: "data", Service: "db", Slot: 1, Generation: 5, LeftFor: hostname}
}

// claimWith returns a claim to the volume with the ID A on node a, with some more fields.
func claimWith(fields *skep.VolumeClaim) *skep.VolumeClaim {
	c := &skep.VolumeClaim{
		Volume: "data", Source: "data", Service: "db", ServiceId: "db", Slot: 1, NodeId: "a", Hostname: "a",
		Seen: true, VolumeId: "A", Generation: 5,
	}
	proto.Merge(c, fields)
	return c
}

func recordWith(fields *skep.VolumeClaim) *skep.VolumeClaim {
	c := claimWith(fields)
	c.State, c.MovedToHostname = skep.VolumeClaim_LEFT_BEHIND, "b"
	return c
}

func (c situation) snapshot(t *testing.T) *store.Snapshot {
	st := store.NewLocal(store.Config{})
	_, err := st.Propose(func(tx *store.Tx) (err error) {
		for id, report := range map[string]*skep.VolumeReport{"a": c.a, "b": c.b} {
			err = errors.Join(err, tx.Create(&api.Node{
				Id: id, Description: &api.NodeDescription{Hostname: id}, Status: &api.NodeStatus{State: api.NodeStatus_READY},
			}), collection.Inventories().Put(tx, &skep.NodeInventory{NodeId: id, Report: report}))
		}
		if !c.serviceRemoved {
			err = errors.Join(err, tx.Create(&api.Service{Id: "db", Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "db"}}}))
		}
		for _, claim := range []*skep.VolumeClaim{c.claim, c.other} {
			if claim != nil {
				err = errors.Join(err, collection.VolumeClaims().Put(tx, claim))
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return st.Read()
}

// consequences lists what follows from the state of c.
func consequences(s *store.Snapshot, x *Index, c Copy) string {
	var words []string
	add := func(word string, holds bool) {
		if holds {
			words = append(words, word)
		}
	}
	add("starts", c.State.Places() && !c.State.Contradicted())
	add("waits", c.State.Places() && c.State.Contradicted())
	add("avoided", c.State.Superseded())
	add("covered", x.covered(s, c))
	if _, err := x.Leftover(s, c.Node, "data"); err == nil {
		add("deletable", x.Loss(s, c) == "")
		add("asks", x.Loss(s, c) != "")
	}
	return strings.Join(words, " ")
}

func TestStates(t *testing.T) {
	t.Parallel()
	plain, empty := claimWith(nil), &skep.VolumeReport{}
	moved := recordWith(&skep.VolumeClaim{Copied: true})
	arrived := claimWith(&skep.VolumeClaim{NodeId: "b", Hostname: "b", VolumeId: "B", DataId: "A"})
	recovered := claimWith(&skep.VolumeClaim{Recovered: true})
	tested := map[State]bool{}
	for name, c := range map[string]struct {
		situation
		want                 State
		consequences, advice string
	}{
		"reported":  {situation{claim: plain, a: reportOf("A")}, Current, "starts covered", ""},
		"no report": {situation{claim: plain}, Unverified, "starts covered", ""},
		"a report that was cut short": {
			situation{claim: plain, a: &skep.VolumeReport{Incomplete: true}}, Unverified, "starts covered", "",
		},
		"a restored swarm": {
			situation{claim: claimWith(&skep.VolumeClaim{Doubt: skep.VolumeClaim_RESTORED}), a: reportOf("A")},
			Unconfirmed, "starts covered", "check the data on a",
		},
		"deleted":       {situation{claim: plain, a: empty}, Missing, "waits covered", "restore the volume on a"},
		"created again": {situation{claim: plain, a: reportOf("X")}, Replaced, "waits covered", "to use that volume as it is"},
		"a claim to a copy that is marked as left": {
			situation{claim: plain, a: reportOf("A", markLeftFor("b"))}, Outdated, "waits covered", "bring back node b",
		},
		"a cloned disk": {
			situation{claim: recovered, a: reportOf("A", markLeftFor("")), b: reportOf("A", markLeftFor(""))},
			Ambiguous, "waits covered", "to use the other one",
		},
		"deleted after its service": {situation{claim: plain, a: empty, serviceRemoved: true}, Discarded, "", ""},
		"started without it": {
			situation{claim: recordWith(&skep.VolumeClaim{Lost: true}), a: empty}, Lost, "", "restore the data if you need it",
		},
		"failed over": {situation{claim: recordWith(nil), a: reportOf("A")}, LeftBehind, "asks", "copy what you need from a"},
		"moved": {
			situation{claim: moved, other: arrived, a: reportOf("A"), b: reportOf("B")},
			SupersededByMove, "avoided deletable", "to free the space",
		},
		"moved to a node that has lost it": {
			situation{claim: moved, other: arrived, a: reportOf("A"), b: empty}, SupersededByMove, "avoided asks", "keep this copy",
		},
		"restored elsewhere": {
			situation{claim: recordWith(&skep.VolumeClaim{Restored: true}), other: arrived, a: reportOf("A"), b: reportOf("B")},
			SupersededByRestore, "avoided asks", "copy what you need from a",
		},
		"only marked as left": {situation{a: reportOf("A", markLeftFor("b"))}, MarkedAsLeft, "avoided asks", "copy what you need from a"},
	} {
		tested[c.want] = true
		s := c.snapshot(t)
		x := NewIndex(s)
		a, _ := s.Nodes.Get("a")
		got, _ := x.MarkedCopy(s, a, Mount{Source: "data"})
		if c.claim != nil {
			got = x.CopyOf(s, c.claim)
		}
		advice := x.Advice(s, got)
		if got.State != c.want || consequences(s, x, got) != c.consequences {
			t.Errorf("%s: got %d (%v) and %q, want %d and %q", name, got.State, got.State, consequences(s, x, got), c.want, c.consequences)
		}
		if !strings.Contains(advice, c.advice) || c.advice == "" && advice != "" {
			t.Errorf("%s: got the advice %q, want %q", name, advice, c.advice)
		}
		for _, listed := range List(s) {
			if Same(listed, got.Claim) && StateOf(listed) != got.State {
				t.Errorf("%s: a client reads %v", name, StateOf(listed))
			}
		}
	}
	for _, r := range rules {
		if !tested[r.state] {
			t.Errorf("state %d (%v) has no case", r.state, r.state)
		}
	}
}

func TestStamped(t *testing.T) {
	t.Parallel()
	type mark = skep.VolumeMark
	for name, c := range map[string]struct{ stored, stamp, want *mark }{
		"a later generation replaces the mark": {&mark{Generation: 1, LeftFor: "b"}, &mark{Generation: 2}, &mark{Generation: 2}},
		"an earlier one is ignored":            {&mark{Generation: 2}, &mark{Generation: 1, LeftFor: "b"}, &mark{Generation: 2}},
		"the same one adds its facts": {
			&mark{Generation: 1, LeftFor: "b"}, &mark{Generation: 1, Released: true}, &mark{Generation: 1, LeftFor: "b", Released: true},
		},
		"a mark of 0.4.0 gets the swarm's name": {&mark{Generation: 1}, &mark{Generation: 1, SwarmId: "s"}, &mark{Generation: 1, SwarmId: "s"}},
		"a leader of 0.4.0 does not remove it": {
			&mark{Generation: 1, SwarmId: "s", DataId: "d"}, &mark{Generation: 1}, &mark{Generation: 1, SwarmId: "s", DataId: "d"},
		},
		"another swarm's generation does not count": {
			&mark{Generation: 9, SwarmId: "other", Released: true}, &mark{Generation: 1, SwarmId: "s"}, &mark{Generation: 1, SwarmId: "s"},
		},
	} {
		got, _ := Stamped(&skep.VolumeRecord{Id: "A", Marks: []*mark{c.stored}}, &skep.VolumeStamp{Mark: c.stamp})
		if len(got.Marks) != 1 || !proto.Equal(got.Marks[0], c.want) {
			t.Errorf("%s: got %v, want %v", name, got.Marks, c.want)
		}
	}
}

func TestClaimOfAnEarlierReleaseToASystemPathIsNeedless(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		source               string
		serviceRemoved, want bool
	}{
		{"/etc/localtime", false, true},
		{"/etc/localtime", true, false},
		{"/srv/uploads", false, false},
	} {
		claim := claimWith(&skep.VolumeClaim{Volume: c.source, Source: c.source})
		s := situation{claim: claim, serviceRemoved: c.serviceRemoved}.snapshot(t)
		if writes, found := NewIndex(s).Needless(s); found != c.want || found && writes.remove[0].Source != c.source {
			t.Errorf("%+v: got %v", c, writes.remove)
		}
	}
}
