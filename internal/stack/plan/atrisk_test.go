package plan_test

import (
	"errors"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

func TestPlanRequiresABackupForANewImage(t *testing.T) {
	t.Parallel()
	type edit = func(*skep.StackService)
	image := func(name, digit string) edit {
		return func(s *skep.StackService) {
			s.Spec.Task.GetContainer().Image = name + "@sha256:" + strings.Repeat(digit, 64)
		}
	}
	withData := mounting(api.Mount_VOLUME, "app_data", "/var/db")
	excluded := func(s *skep.StackService) {
		withData(s)
		s.Spec.Annotations.Labels[state.BackupExcludeLabel] = "app_data"
	}
	storage := func(s *skep.StackService) {
		withData(s)
		s.Spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 9000, PublishedPort: 9000, PublishMode: api.PortConfig_HOST}}}
	}
	for name, c := range map[string]struct {
		service edit
		// image is "db" by default.
		image     string
		sameImage bool
		swarm     func(*store.Tx) error
		// failedFirst is set if the first deploy has failed.
		failedFirst bool
		want        bool
	}{
		"a project that was never saved": {service: withData, want: true},
		"the same image":                 {service: withData, sameImage: true},
		"a service without data":         {service: uninspected},
		"excluded data":                  {service: excluded},
		"the proxy":                      {service: withData, image: "traefik:3"},
		"the backups' storage":           {service: storage},
		"the retry of a first deploy":    {service: withData, failedFirst: true},
		"suspended backups": {service: withData, swarm: func(tx *store.Tx) error {
			return collection.BackupPlans().Put(tx, &skep.BackupPlan{Schedule: &skep.JobSchedule{Suspended: true}})
		}},
		"a running deploy": {service: withData, swarm: func(tx *store.Tx) error {
			return collection.Deploys().Put(tx, &skep.StackDeploy{Id: "other", Stack: "app"})
		}},
		"a running update": {service: withData, swarm: func(tx *store.Tx) error {
			return collection.UnattendedUpdates().Put(tx, &skep.UnattendedUpdate{Id: "night", Stack: "app"})
		}},
	} {
		f := stacktest.New(t, 1)
		f.Report("n0")
		repository, digit := "db", "2"
		if c.image != "" {
			repository = c.image
		}
		if c.sameImage {
			digit = "1"
		}
		first := imageDB(c.service, image(repository, "1"))
		if c.failedFirst {
			f.MustRecord("first", first)
		}
		f.MustApply(first)
		err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
			err := errors.Join(
				collection.BackupKeys().Put(tx, &skep.BackupKeys{Repository: &skep.BackupRepository{Location: "s3:http://n0:9000/b"}}),
				collection.BackupPlans().Put(tx, &skep.BackupPlan{Schedule: &skep.JobSchedule{}}))
			if c.failedFirst {
				err = errors.Join(err, revision.SetOutcome(tx, "app", 1, skep.StackRevision_FAILED))
			}
			if c.swarm != nil {
				err = errors.Join(err, c.swarm(tx))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		next := []*skep.StackPart{imageDB(c.service, newLevel, image(repository, digit))}
		if p := f.MustPlan(next...); p.RequiresBackup != c.want || p.BacksUpByDefault != c.want || len(p.Problems) > 0 {
			t.Errorf("%s: got %v", name, p)
		}
		// The leader saves the stack for a deploy user, whose swarmctl must not ask for that.
		ci := &rights.Caller{Name: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"app"}}}
		p, err := f.Plan(rights.With(t.Context(), ci), f.Request(next))
		if err != nil || p.BacksUpByDefault || strings.Contains(p.BackupNote, "the leader saves it first") != c.want {
			t.Errorf("%s: a deploy user has got %v, %v", name, p, err)
		}
	}
}
