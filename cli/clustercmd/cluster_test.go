package clustercmd

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/cli/output"
)

func TestParseExternalCA(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"url=https://a":                               `unsupported protocol ""`,
		"protocol=acme,url=https://a":                 `unsupported protocol "acme"`,
		"protocol=cfssl":                              `url "" does not begin with https://`,
		"protocol=cfssl,url=http://a":                 `url "http://a" does not begin with https://`,
		"protocol=cfssl,nonsense":                     `"nonsense" is not KEY=VALUE`,
		`protocol=cfssl,"url`:                         "is not protocol=cfssl,url=",
		"protocol=cfssl,url=https://a,cacert=nowhere": "open nowhere",
	} {
		if got, err := parseExternalCA(value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want an error with %q", value, got, err, want)
		}
	}
}

func TestUnlockPrefersEnvironment(t *testing.T) {
	t.Parallel()
	const inEnvironment, typed = "SWMKEY-1-AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE", "SWMKEY-1-AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI"
	a := &output.Console{In: strings.NewReader(typed)}
	if got, err := readUnlockKey(a, inEnvironment); err != nil || got != inEnvironment {
		t.Errorf("got %q, %v, want the one of the environment", got, err)
	}
}

func TestDescribeLeave(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why                   string
		managers, unreachable int
		want                  string
	}{
		{"last manager", 1, 0, "Leaving destroys the swarm"},
		{"two become one", 2, 0, "only one manager would remain"},
		{"three become two", 3, 0, "the remaining 2 could not tolerate a failure"},
		{"five become four", 5, 0, "the remaining 4 could lose 1"},
		{"quorum would be lost", 3, 1, "lose its quorum (2 managers remaining, 2 needed, 1 reachable)"},
	} {
		h := &skep.ClusterHealthResponse{Voters: uint32(c.managers)}
		for i := range c.managers {
			m := &skep.ManagerHealth{NodeId: "m", Reachability: skep.ManagerHealth_REACHABLE}
			if i > 0 {
				m.NodeId = "other"
			}
			if i > c.managers-1-c.unreachable {
				m.Reachability = skep.ManagerHealth_UNREACHABLE
			}
			h.Managers = append(h.Managers, m)
		}
		if got, last := describeLeave(h, "m"); !strings.Contains(got, c.want) || last != (c.managers == 1) {
			t.Errorf("%s: got %q, last: %v; want %q", c.why, got, last, c.want)
		}
	}
}
