package datacmd

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
)

func TestRemovalAdvice(t *testing.T) {
	t.Parallel()
	missing := []*skep.VolumeClaim{{Volume: "data", Hostname: "m1", Check: skep.VolumeClaim_MISSING}}
	claimOf := func(service string) []*skep.VolumeClaim {
		return []*skep.VolumeClaim{{Volume: "data", Hostname: "m1", Service: service}}
	}
	services := []*api.Service{{Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "db"}}}}
	for want, c := range map[string]struct {
		volume *skep.LocalVolume
		claims []*skep.VolumeClaim
	}{
		"run 'docker volume rm data' on m1":               {&skep.LocalVolume{}, nil},
		"remove container old, and then run 'docker":      {&skep.LocalVolume{Users: []string{"container old"}}, nil},
		"run 'swarmctl volume discard data --node m1'":    {&skep.LocalVolume{DiscardLoss: "released"}, nil},
		"to forget it, run 'swarmctl volume release data": {&skep.LocalVolume{}, missing},
		"once the service db is removed":                  {&skep.LocalVolume{}, claimOf("db")},
		"run 'docker volume rm data'":                     {&skep.LocalVolume{}, claimOf("removed")},
	} {
		c.volume.Name, c.volume.Hostname = "data", "m1"
		if got := removalAdvice(localVolume{c.volume}, c.claims, services); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
