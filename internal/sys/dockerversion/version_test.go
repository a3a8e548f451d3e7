package dockerversion

import "testing"

func TestVersions(t *testing.T) {
	t.Parallel()
	type traits struct{ allows, refused, maps, closes bool }
	for version, want := range map[string]traits{
		"20.10.24+dfsg1": {refused: true},
		"28.5.2":         {refused: true},
		"29.0.0":         {refused: true, closes: true},
		"29.7.2":         {refused: true, closes: true},
		"29.8.0":         {refused: true, maps: true},
		"29.9.3":         {refused: true, maps: true},
		"29.10.0-rc.1":   {allows: true, maps: true},
		"30.0.0":         {allows: true, maps: true},
		"dev":            {},
		"0.13.0":         {},
		"":               {},
	} {
		got := traits{AllowsNftables(version), CheckNftables(version) != nil, MapsMeshPorts(version), ClosesRetargetedPorts(version)}
		if got != want {
			t.Errorf("%q: got %+v, want %+v", version, got, want)
		}
	}
}

func TestConfinesCopies(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]bool{"20.10.24+dfsg1": false, "29.5.0": false, "29.5.1": true, "29.10.2": true, "dev": false, "": false} {
		if got := ConfinesCopies(version); got != want {
			t.Errorf("%q: got %v", version, got)
		}
	}
}
