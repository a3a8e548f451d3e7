package takeover

import (
	"strings"
	"testing"
)

func TestLocalVolumesAreNamed(t *testing.T) {
	const (
		mount  = `"nginx" mounts { type: VOLUME source: "data" target: "/data" }`
		worker = `nodes { id: "w" status { state: READY } } services`
		held   = `name: "web" labels { key: "skep.local-data" value: "hold" }`
		claim  = "web.1 (volume data on one)"
	)
	for name, c := range map[string]struct {
		oldNew   []string
		warnings int
	}{
		"one node":  {[]string{`"nginx"`, mount}, 0},
		"two nodes": {[]string{`"nginx"`, mount, "services", worker}, 1},
		"hold":      {[]string{`"nginx"`, mount, "services", worker, `name: "web"`, held}, 0},
	} {
		r, err := check(parse(t, c.oldNew...), site{engineID: "e"})
		if err != nil || count(r.Warnings, claim) != c.warnings || count(r.Warnings, "--local-data hold") != c.warnings {
			t.Errorf("%s: got %q, %v; want %d about local data", name, r.Warnings, err, c.warnings)
		}
		before, err := convert(parse(t, c.oldNew...))
		if err != nil {
			t.Fatal(err)
		}
		if after, err := elect(before.Read()); err != nil || !strings.Contains(claimsWarning(after), claim) {
			t.Errorf("%s: a revert says %q, %v", name, claimsWarning(after), err)
		}
	}
}
