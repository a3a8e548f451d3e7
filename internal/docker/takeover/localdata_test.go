package takeover

import (
	"strings"
	"testing"

	"skep/internal/state"
	"skep/store"
)

// chosen gives the swarm a policy.
const chosen = `id: "c" spec { annotations { labels { key: "skep.local-data" value: "move" } } }`

func TestLocalVolumesAreNamed(t *testing.T) {
	const (
		mount   = `"nginx" mounts { type: VOLUME source: "data" target: "/data" }`
		worker  = `nodes { id: "w" status { state: READY } } services`
		labeled = `name: "web" labels { key: "skep.local-data" value: "move" }`
		notice  = "empty volume: web. To let one fail over, give it the label skep.local-data=leave-behind"
	)
	for name, c := range map[string]struct {
		oldNew []string
		waits  bool
	}{
		"one node":             {[]string{`"nginx"`, mount}, false},
		"two nodes":            {[]string{`"nginx"`, mount, "services", worker}, true},
		"the service's policy": {[]string{`"nginx"`, mount, "services", worker, `name: "web"`, labeled}, false},
		"the swarm's policy":   {[]string{`"nginx"`, mount, "services", worker, `id: "c"`, chosen}, false},
	} {
		before, err := convert(parse(t, c.oldNew...))
		if err != nil {
			t.Fatal(err)
		}
		if got := holdNotice(before.Read()); c.waits && !strings.Contains(got, notice) || !c.waits && got != "" {
			t.Errorf("%s: finish says %q", name, got)
		}
		if after, err := elect(before.Read()); err != nil || !strings.Contains(claimsWarning(after), "web.1 (volume data on one)") {
			t.Errorf("%s: a revert says %q, %v", name, claimsWarning(after), err)
		}
	}
}

func TestFinishHoldsTheData(t *testing.T) {
	for name, c := range map[string]struct {
		oldNew []string
		want   state.LocalDataPolicy
	}{
		"one machine":     {nil, state.LocalDataHold},
		"a chosen policy": {[]string{`id: "c"`, chosen}, state.LocalDataMove},
		"two machines":    {[]string{"services", `nodes { id: "w" status { state: DOWN } } services`}, state.LocalDataHold},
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
