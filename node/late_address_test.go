package node

import (
	"net/netip"
	"testing"
)

func TestAddressesThatReplaceTheLastOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		source, last string
		want         bool
	}{
		{"127.0.0.1", "", true},
		{"127.0.0.1", "192.0.2.1", false},
		{"127.0.0.1", "2001:db8::1", false},
		{"192.0.2.2", "192.0.2.1", true},
		{"2001:db8::2", "192.0.2.1", false},
		{"2001:db8::2", "2001:db8::1", true},
		{"192.0.2.2", "2001:db8::1", true},
	} {
		last, _ := netip.ParseAddr(c.last)
		if got := replaces(netip.MustParseAddr(c.source), last); got != c.want {
			t.Errorf("%v: got %v", c, got)
		}
	}
}
