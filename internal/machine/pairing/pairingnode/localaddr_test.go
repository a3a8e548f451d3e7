package pairingnode

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// engineWith returns an engine that advertises addr, and has some fields in its membership file.
func engineWith(t *testing.T, addr, fields string) Membership {
	t.Helper()
	m := Membership{addr: addr, file: filepath.Join(t.TempDir(), "docker-state.json")}
	if err := os.WriteFile(m.file, fmt.Appendf(nil, `{"Unknown":[1],%s}`, fields), 0o600); err != nil {
		t.Fatal(err)
	}
	m.stored = readMembership(m.file)
	m.dataPathAddr = m.stored.dataPathAddr(addr)
	return m
}

func TestLocalAddressThatIsStored(t *testing.T) {
	t.Parallel()
	const joined, advertised = `"RemoteAddr":"192.0.2.1:4242"`, `,"AdvertiseAddr":"any:2377"`
	for name, c := range map[string]struct{ addr, fields, want string }{
		"no advertised address":  {"10.0.0.1", joined, "10.0.0.1"},
		"only a data path":       {"192.0.2.1", joined + `,"DataPathAddr":"10.0.0.1"`, "192.0.2.1"},
		"an advertised address":  {"10.0.0.1", joined + advertised, "10.0.0.1"},
		"that and a data path":   {"192.0.2.1", joined + advertised + `,"DataPathAddr":"10.0.0.1"`, "10.0.0.1"},
		"behind NAT":             {"203.0.113.1", joined + advertised, "192.0.2.1"},
		"behind NAT, no route":   {"203.0.113.1", `"RemoteAddr":"203.0.113.2:4242"` + advertised, ""},
		"a lost address":         {"192.0.2.9", joined + advertised, ""},
		"it is still joining":    {"10.0.0.1", joined + `,"JoinInProgress":true`, ""},
		"it has begun the swarm": {"10.0.0.1", `"LocalAddr":"192.0.2.1"` + advertised, "192.0.2.1"},
	} {
		m := engineWith(t, c.addr, c.fields)
		link := Link{Node: machineAt{addressedStart: new(time.Time)}, Log: slog.New(slog.DiscardHandler)}
		link.keepLocalAddr(t.Context(), m, true)
		want := m.stored
		want.LocalAddr = c.want
		if got := readMembership(m.file); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
		link.keepLocalAddr(t.Context(), m, false)
		if got := readMembership(m.file); got != m.stored {
			t.Errorf("%s: under Docker's managers, got %+v, want %+v", name, got, m.stored)
		}
		if data, err := os.ReadFile(m.file); !strings.Contains(string(data), `"Unknown":[1]`) {
			t.Errorf("%s: the file has lost a field: %s, %v", name, data, err)
		}
	}
}

func TestOnlyAStartWithoutTheAddressCounts(t *testing.T) {
	t.Parallel()
	link := Link{Node: machineAt{addressedStart: new(time.Time)}}
	first := engineWith(t, "192.0.2.1", `"RemoteAddr":"192.0.2.1:4242"`)
	if link.startedWithoutAddress(first) {
		t.Error("just after an upgrade, the engine's tasks may be stopped")
	}
	if err := link.prepareForBoot(first); err != nil {
		t.Fatal(err)
	}
	moved := first
	moved.addr = "192.0.2.9"
	moved.stored = readMembership(first.file)
	if err := link.prepareForBoot(moved); err != nil || link.startedWithoutAddress(moved) {
		t.Errorf("the address was lost while the engine ran, but its tasks may be stopped: %v", err)
	}
	moved.stored.writtenAt = moved.stored.writtenAt.Add(-time.Hour) // the machine has no clock
	if err := link.prepareForBoot(moved); err != nil || !link.startedWithoutAddress(moved) {
		t.Errorf("a boot with another address was not noticed: %v", err)
	}
}
