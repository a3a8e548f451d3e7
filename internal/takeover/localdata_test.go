package takeover

import (
	"strings"
	"testing"

	"skep/internal/state"
	"skep/store"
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

func TestFinishHoldsTheDataOfASingleMachine(t *testing.T) {
	const chosen = `id: "c" spec { annotations { labels { key: "skep.local-data" value: "move" } } }`
	for name, c := range map[string]struct {
		oldNew []string
		want   state.LocalDataPolicy
	}{
		"one machine":     {nil, state.LocalDataHold},
		"a chosen policy": {[]string{`id: "c"`, chosen}, state.LocalDataMove},
		"two machines":    {[]string{"services", `nodes { id: "w" status { state: DOWN } } services`}, ""},
	} {
		s, err := convert(parse(t, c.oldNew...))
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return pairEngines(tx, map[string]host{"e": {swarmd: "s"}}, nil) }); err != nil {
			t.Fatal(err)
		}
		cluster, _ := s.Read().Clusters.Get("c")
		if got := state.LocalDataPolicyOf(cluster.GetSpec().GetAnnotations()); got != c.want {
			t.Errorf("%s: got the policy %q, want %q", name, got, c.want)
		}
	}
}
