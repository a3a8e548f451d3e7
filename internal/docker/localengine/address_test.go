package localengine

import (
	"errors"
	"testing"
)

func TestAddressMismatch(t *testing.T) {
	t.Parallel()
	joined := Membership{addr: "192.0.2.1", dataPathAddr: "2001:db8::1"}
	for name, c := range map[string]struct {
		link   Link
		engine Membership
		flag   string
	}{
		"no flags":             {Link{}, joined, ""},
		"same addresses":       {Link{Advertise: "192.0.2.1", DataPathAddr: "2001:db8:0::1"}, joined, ""},
		"name of loopback":     {Link{Advertise: "localhost"}, joined, ""},
		"unreadable data path": {Link{DataPathAddr: "10.0.0.1"}, Membership{addr: "192.0.2.1"}, ""},
		"other address":        {Link{Advertise: "10.0.0.1"}, joined, "--advertise-addr"},
		"other data path":      {Link{DataPathAddr: "192.0.2.1"}, joined, "--data-path-addr"},
	} {
		err := c.link.checkAddresses(t.Context(), c.engine)
		if mismatch, _ := errors.AsType[addressMismatchError](err); mismatch.flag != c.flag {
			t.Errorf("%s: got %v, want a mismatch of %q", name, err, c.flag)
		}
	}
}
