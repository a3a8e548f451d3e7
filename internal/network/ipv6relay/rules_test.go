package ipv6relay

import (
	"errors"
	"net/netip"
	"testing"
)

func TestTreatment(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		protocol string
		listens  listener
		problem  error
		// ofDefault is for a port without a mode in the files, and ofOther for any other.
		ofDefault, ofOther treatment
	}{
		"IPv6":           {tcp, anyIPv6, nil, relayed, relayed},
		"only IPv4":      {tcp, onlyIPv4, nil, refused, leftToEngine},
		"still starting": {tcp, noListener, nil, refused, refused},
		"UDP":            {"udp", anyIPv6, nil, refused, leftToEngine},
		"no route":       {tcp, anyIPv6, errors.New("not supported"), refused, leftToEngine},
	} {
		running := &task{runs: true, listeners: map[uint16]listener{80: c.listens}, problem: c.problem}
		for isDefault, want := range map[bool]treatment{true: c.ofDefault, false: c.ofOther} {
			p := port{protocol: c.protocol, target: 80, isDefault: isDefault}
			if got := treatmentOf(running, p, true); got != want {
				t.Errorf("%s, default %v: got %v, want %v", name, isDefault, got, want)
			}
		}
	}
}

func TestRunningTaskDecidesBeforeItsSuccessor(t *testing.T) {
	t.Parallel()
	ports := []port{{entrance: entrance{tcp, netip.MustParseAddrPort("[::]:8080")}, target: 80}}
	old := &task{ports: ports, runs: true, listeners: map[uint16]listener{80: onlyIPv4}}
	tasks := map[string]*task{"old": old, "new": {ports: ports}}
	if script := rulesOf(tasks, true).script(1, nil); script != "" {
		t.Errorf("the port of the running task has rules:\n%s", script)
	}
	delete(tasks, "old")
	if r := rulesOf(tasks, true); len(r.refused) != 1 || len(r.relayed) != 0 {
		t.Errorf("before the successor starts, got %+v", r)
	}
}
