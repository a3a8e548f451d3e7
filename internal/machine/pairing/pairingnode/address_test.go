package pairingnode

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skep/internal/state/pair"
)

// machineAt has moved from 192.0.2.9 to 192.0.2.1, where the only manager is.
type machineAt struct {
	Node
	addressedStart *time.Time
}

func (machineAt) Managers() []string          { return []string{"192.0.2.1:4242"} }
func (machineAt) LostAddress(ip string) bool  { return ip == "192.0.2.9" }
func (machineAt) HasAddress(ip string) bool   { return ip == "192.0.2.1" || ip == "10.0.0.1" }
func (m machineAt) AddressedStart() time.Time { return *m.addressedStart }

func (m machineAt) SetAddressedStart(at time.Time) error {
	*m.addressedStart = at
	return nil
}

func (machineAt) SourceTowards(host string) string {
	return map[string]string{"192.0.2.1": "192.0.2.1", "192.0.2.9": "192.0.2.1", "127.0.0.1": "127.0.0.1"}[host]
}

func TestAddressMismatch(t *testing.T) {
	t.Parallel()
	joined := Membership{addr: "192.0.2.1", dataPathAddr: "2001:db8::1", managers: []string{"192.0.2.1:4242", "192.0.2.2:4242"}}
	moved := Membership{addr: "192.0.2.9"}
	translated := Membership{addr: "203.0.113.1", stored: storedMembership{LocalAddr: "192.0.2.9"}}
	const current, gone = "192.0.2.1:4242", "no longer has the address 192.0.2.9"
	for name, c := range map[string]struct {
		link         Link
		engine       Membership
		manager      string
		reason       string
		restartFirst bool
	}{
		"no flags":                   {Link{}, joined, current, "", false},
		"same addresses":             {Link{Advertise: "192.0.2.1", DataPathAddr: "2001:db8:0::1"}, joined, current, "", false},
		"name of loopback":           {Link{Advertise: "localhost"}, joined, current, "", false},
		"unreadable data path":       {Link{DataPathAddr: "10.0.0.1"}, Membership{addr: "192.0.2.1"}, current, "", false},
		"other address":              {Link{Advertise: "10.0.0.1"}, joined, current, "--advertise-addr", false},
		"other data path":            {Link{DataPathAddr: "192.0.2.1"}, joined, current, "--data-path-addr", false},
		"managers moved":             {Link{}, Membership{managers: []string{"192.0.2.9:4242"}}, current, "looks for the managers at 192.0.2.9:4242", false},
		"machine moved":              {Link{}, moved, current, gone, false},
		"swarmd has not noticed":     {Link{}, moved, "192.0.2.9:4242", gone, true},
		"flag has the old one":       {Link{Advertise: "192.0.2.9"}, moved, current, gone, true},
		"booted without a router":    {Link{}, moved, "127.0.0.1:4242", gone, true},
		"no route to the manager":    {Link{}, moved, "203.0.113.1:4242", gone, true},
		"moved behind NAT":           {Link{Advertise: "203.0.113.1"}, translated, current, gone, false},
		"flag has the old data path": {Link{DataPathAddr: "192.0.2.9"}, translated, current, gone, true},
	} {
		c.link.Node = machineAt{addressedStart: new(time.Time)}
		mismatch, found := errors.AsType[addressMismatchError](c.link.checkAddresses(t.Context(), c.engine, c.manager))
		if found != (c.reason != "") || !strings.Contains(mismatch.reason, c.reason) || mismatch.restartFirst != c.restartFirst {
			t.Errorf("%s: got %+v, want %q and restartFirst %v", name, mismatch, c.reason, c.restartFirst)
		}
		namesFlag := strings.HasPrefix(c.reason, "--")
		if (codeOfProblem(mismatch) == pair.ProblemNewFlag) != namesFlag {
			t.Errorf("%s: got the code %q", name, mismatch.code)
		}
	}
}

func TestCertificatesOutlastALeaveOnlyForTheirNode(t *testing.T) {
	t.Parallel()
	id := certificates{dataDir: t.TempDir(), nodeID: "a"}
	key := filepath.Join(id.used(), "swarm-node.key")
	if err := errors.Join(os.MkdirAll(id.used(), 0o700), os.WriteFile(key, []byte("key"), 0o600), id.save(), id.save(), os.RemoveAll(id.used())); err != nil {
		t.Fatal(err)
	}
	for _, other := range []string{"", "b"} {
		if restored, err := (certificates{dataDir: id.dataDir, nodeID: other}).restore(); restored || err != nil {
			t.Errorf("node %q: got %v, %v, want no certificates", other, restored, err)
		}
	}
	restored, err := id.restore()
	if data, _ := os.ReadFile(key); !restored || err != nil || string(data) != "key" {
		t.Errorf("got %v, %v and the key %q", restored, err, data)
	}
	if err := id.forget(); err != nil {
		t.Fatal(err)
	}
	if restored, err := id.restore(); restored || err != nil {
		t.Errorf("after forget: got %v, %v", restored, err)
	}
}

func TestBootWithoutAnAddress(t *testing.T) {
	t.Parallel()
	addressed := time.Unix(1, 0)
	link := Link{Node: machineAt{addressedStart: &addressed}}
	for name, c := range map[string]struct {
		lost    string
		started time.Time
		want    bool
	}{
		"booted without a route":  {"198.51.100.9", addressed.Add(time.Hour), true},
		"booted with another one": {"192.0.2.9", addressed.Add(time.Hour), false},
		"lost since the boot":     {"198.51.100.9", addressed, false},
	} {
		m := Membership{stored: storedMembership{LocalAddr: c.lost, writtenAt: c.started}}
		err := link.checkAddresses(t.Context(), m, c.lost+":4242")
		if err == nil || (codeOfProblem(err) == pair.ProblemNoAddress) != c.want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
