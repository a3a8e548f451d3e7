package cli

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
)

func TestVolumeCommandsKnowLocalVolumes(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname==w1]}"))
		s.deploy(fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname==m1]}"))
		s.ctl("volume", "create", "app_data_archive", "--driver", "dir").expect(s.t, ExitOK)

		s.ctl("volume", "inspect", "app_data").expect(s.t, ExitOK, "local", "m1", "in use", "app_db.1", "w1", "left behind")
		s.ctl("volume", "inspect", "app_data", "-o", "json").expect(s.t, ExitOK, `"m1"`, `"w1"`)
		s.ctl("volume", "drain", "app_data").expect(s.t, ExitNotFound, "only for cluster volumes")
		s.ctl("volume", "rm", "app_data").expect(s.t, ExitNotFound,
			"service app_db is removed", "'docker volume rm app_data' on m1", "'swarmctl volume discard app_data --node w1'")
		s.ctl("volume", "inspect", "app_data_a").expect(s.t, ExitOK, "app_data_archive", "Active")
		s.ctl("volume", "inspect", "nothing").expect(s.t, ExitNotFound, "not found")
	})
}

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
