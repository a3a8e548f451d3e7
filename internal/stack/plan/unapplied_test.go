package plan_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/volumedefs"
	"skep/internal/stack/stacktest"
)

func TestPlanComparesTheOptionsOfAVolume(t *testing.T) {
	t.Parallel()
	share := func(device string) *api.Driver {
		return &api.Driver{Options: map[string]string{"type": "nfs", "device": device}}
	}
	const differs = "volume data on n0 was created with another driver or other driver_opts"
	for name, c := range map[string]struct {
		reported *skep.ReportedVolume
		want     string
	}{
		"the same":       {&skep.ReportedVolume{Name: "data", Defined: true, Definition: volumedefs.Digest(share(":/new"))}, ""},
		"others":         {&skep.ReportedVolume{Name: "data", Defined: true, Definition: volumedefs.Digest(share(":/old"))}, differs},
		"none":           {&skep.ReportedVolume{Name: "data"}, differs},
		"an older node":  {&skep.ReportedVolume{Name: "data", Defined: true}, ""},
		"another volume": {&skep.ReportedVolume{Name: "other"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, options := stacktest.New(t, 1), ownVolume()
			options.DriverConfig = share(":/new")
			f.Report("n0", c.reported)
			stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(database(1, options))), c.want)
		})
	}
}
