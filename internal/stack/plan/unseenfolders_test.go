package plan_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

func projectService(name string, mounts ...*api.Mount) *skep.StackPart {
	spec := stacktest.ContainerService(name, name, 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	spec.Task.GetContainer().Mounts = mounts
	return stacktest.ServicePart(spec)
}

func volumeAt(name, target string) *api.Mount {
	return &api.Mount{Type: api.Mount_VOLUME, Source: name, Target: target, VolumeOptions: ownVolume()}
}

func TestPlanWithTheVolumesOfAnUnseenComposeProject(t *testing.T) {
	t.Parallel()
	db := projectService("app_db", volumeAt("app_db", "/db"))
	web := projectService("app_web", volumeAt("app_folder.data", "/data"))
	f := stacktest.New(t, 1)
	f.Report("n0", &skep.ReportedVolume{Name: "app_db"})
	expectDataLoss(t, f.MustPlan(db, web), "app_web:/data: it would start with the new volume app_folder.data at /data",
		"on n0, where Compose seems to have left the volume app_db", "add the constraint node.hostname==n0")

	f.EditRecord("n0", func(r *pair.Record) { r.Manager = true })
	expectDataLoss(t, f.MustPlan(db, web), "run 'swarmctl -p app up' there once")
	expectDataLoss(t, f.MustPlan(db, projectService("app_web", volumeAt("app_files.data", "/data"))), "app_web:/data")

	cache := projectService("app_cache")
	f.MustApply(cache)
	expectDataLoss(t, f.MustPlan(cache, db, web), "app_web:/data")
}

func TestVolumesThatShowNoUnseenComposeProject(t *testing.T) {
	t.Parallel()
	db := projectService("app_db", volumeAt("app_db", "/db"))
	web := projectService("app_web", volumeAt("app_folder.data", "/data"))
	global := projectService("app_agent", volumeAt("app_db", "/agent"))
	global.GetService().Spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}}
	external := volumeAt("app_db", "/db")
	external.VolumeOptions.Labels = nil
	unused := []*skep.ReportedVolume{{Name: "app_db"}}
	marked := &skep.VolumeRecord{Id: "id", Marks: []*skep.VolumeMark{{Source: "app_db", Service: "app_db", Slot: 1, Generation: 1}}}

	type parts = []*skep.StackPart
	for name, test := range map[string]struct {
		deployed, planned parts
		removed           bool
		report            *skep.VolumeReport
	}{
		"new project":           {report: &skep.VolumeReport{}},
		"another project":       {report: &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "app_staging_db"}}}},
		"retry":                 {deployed: parts{db}},
		"removed":               {deployed: parts{db}, removed: true},
		"global service":        {deployed: parts{global}, planned: parts{global, db, web}},
		"restored":              {report: &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "app_db", Record: marked}}}},
		"folder's volume there": {report: &skep.VolumeReport{Volumes: append(unused, &skep.ReportedVolume{Name: "app_folder.data"})}},
		"external volume":       {planned: parts{projectService("app_db", external), web}},
		"on the server":         {planned: parts{db, projectService("app_web", &api.Mount{Type: api.Mount_BIND, Source: "/srv/app/data", Target: "/data"})}},
		"folder known as empty": {report: &skep.VolumeReport{
			Volumes: unused, ComposePredecessors: []*skep.ComposePredecessor{{Project: "app", Service: "web"}},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := stacktest.New(t, 1)
			f.Report("n0")
			if test.deployed != nil {
				f.MustApply(test.deployed...)
			}
			if test.report == nil {
				test.report = &skep.VolumeReport{Volumes: unused}
			}
			if test.planned == nil {
				test.planned = parts{db, web}
			}
			if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
				if svc, exists := tx.Services.Named("app_db"); exists && test.removed {
					if err := tx.Delete(svc); err != nil {
						return err
					}
				}
				return claims.Request{NodeID: "n0"}.Record(tx, test.report)
			}); err != nil {
				t.Fatal(err)
			}
			expectDataLoss(t, f.MustPlan(test.planned...))
		})
	}
}
