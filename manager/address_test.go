package manager

import (
	"slices"
	"testing"

	"skep/api"
	"skep/raft"
)

// A member whose address changed may not know the leader, whose messages go to the old
// address. It therefore tries every member.
func TestAddressesListsLeaderFirst(t *testing.T) {
	t.Parallel()
	members := []*api.RaftMember{{RaftId: 1, Addr: "a"}, {RaftId: 2, Addr: "b"}, {RaftId: 3, Addr: "c"}}
	for _, c := range []struct {
		id, leader uint64
		itself     string
		others     []string
	}{
		{1, 3, "a", []string{"c", "b"}},
		{1, 0, "a", []string{"b", "c"}},
		{2, 2, "b", []string{"a", "c"}},
		{4, 1, "", []string{"a", "b", "c"}},
	} {
		itself, peers := addresses(raft.Status{ID: c.id, Leader: c.leader, Members: members})
		var others []string
		for _, peer := range peers {
			others = append(others, peer.GetAddr())
		}
		if itself != c.itself || !slices.Equal(others, c.others) {
			t.Errorf("member %d, leader %d: got own address %q and peers %q; want %q and %q", c.id, c.leader, itself, others, c.itself, c.others)
		}
	}
}
