package deployserver

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/backup/coverage"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// backupTrial is a deploy that gives the database of a project a new image.
type backupTrial struct {
	caller  *rights.Caller
	options *skep.DeployOptions
	// result is what the backups answer.
	result coverage.DeployBackupResult
	// overlaps is set if another deploy is running.
	overlaps bool
}

func pulledDatabase(digit string) *skep.StackPart {
	spec := stacktest.ContainerService("app_db", "db:"+digit+"@sha256:"+strings.Repeat(digit, 64), 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "app_data", Target: "/data"}}
	return stacktest.ServicePart(spec)
}

// run describes what becomes of the deploy, and returns its request to the backups, which is nil if it has made none.
func (c backupTrial) run(t *testing.T) (outcome string, asked *coverage.DeployBackup) {
	t.Helper()
	f := stacktest.New(t, 1)
	f.Report("n0")
	f.MustApply(pulledDatabase("1"))
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		if c.overlaps {
			if err := collection.Deploys().Put(tx, &skep.StackDeploy{Id: "other", Stack: "app"}); err != nil {
				return err
			}
		}
		return collection.BackupPlans().Put(tx, &skep.BackupPlan{Schedule: &skep.JobSchedule{}})
	})
	if err != nil {
		t.Fatal(err)
	}
	r := f.Request([]*skep.StackPart{pulledDatabase("2")})
	p, err := f.Predict(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	r.Options.Record, r.Options.Deploy = &skep.StackRecord{Id: "d1"}, c.options
	l := New(f.Planner, Config{BackUp: func(_ context.Context, b coverage.DeployBackup) (coverage.DeployBackupResult, error) {
		asked = &b
		if b.Overdue && !c.result.Done {
			return coverage.DeployBackupResult{Done: true, Failure: "cancelled"}, nil
		}
		return c.result, nil
	}})
	backup, wait, err := l.awaitBackup(rights.With(t.Context(), c.caller), r, p)
	switch {
	case err != nil:
		return "refused: " + err.Error(), asked
	case wait != nil:
		return "waits for " + wait.WaitsFor, asked
	}
	d := &skep.StackDeploy{Options: c.options}
	recordBackup(d, backup)
	return fmt.Sprintf("deploys, saved=%v unsaved=%v %v", d.Saved, d.Unsaved, d.Warnings), asked
}

func TestDefaultBackupOfAnAdmin(t *testing.T) {
	t.Parallel()
	const required, optional, unstated = skep.DeployOptions_REQUIRED, skep.DeployOptions_OPTIONAL, skep.DeployOptions_UNSTATED
	var running coverage.DeployBackupResult
	saved := coverage.DeployBackupResult{Done: true, Services: []string{"app_db"}}
	failed := coverage.DeployBackupResult{Done: true, Failure: "the storage is down"}
	partial := coverage.DeployBackupResult{Done: true, Services: []string{"app_db"}, Omissions: "volume logs: broken"}
	for name, c := range map[string]struct {
		choice            skep.DeployOptions_DefaultBackup
		overdue, overlaps bool
		result            coverage.DeployBackupResult
		want              string
	}{
		"it is running":    {choice: required, result: running, want: "waits"},
		"it has succeeded": {choice: required, result: saved, want: "deploys, saved=[app_db] unsaved=[] []"},
		"it has failed": {choice: required, result: failed, want: "refused: the storage is down. Nothing was changed, because a new image " +
			"may convert the data of app_db. To deploy without a backup, add --backup=false"},
		"it lacks other data":                {choice: required, result: partial, want: "deploys, saved=[app_db] unsaved=[] [the backup of this deploy lacks"},
		"a deploy has begun after the plan":  {choice: required, overlaps: true, want: "waits for the running deploy"},
		"the plan has seen a running deploy": {choice: optional, overlaps: true, want: "deploys, saved=[] unsaved=[] [this deploy has no backup"},
		"that deploy has ended since":        {choice: optional, result: failed, want: "deploys, saved=[] unsaved=[] [this deploy has no backup"},
		"an optional one is overdue":         {choice: optional, overdue: true, want: "deploys"},
		"it has failed for 0.13.0":           {choice: unstated, result: failed, want: "refused"},
		"0.13.0 waits no longer":             {choice: unstated, overdue: true, want: "refused: the backup goes on"},
		"0.13.0 takes over from a deploy":    {choice: unstated, overlaps: true, want: "deploys"},
	} {
		options := &skep.DeployOptions{Backup: true, BackupIsDefault: true, DefaultBackup: c.choice, BackupIsOverdue: c.overdue}
		got, _ := backupTrial{caller: rights.Admin("ann"), options: options, result: c.result, overlaps: c.overlaps}.run(t)
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestBackupForADeployUser(t *testing.T) {
	t.Parallel()
	ci := &rights.Caller{UserID: "u1", Name: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"app"}}}
	current := func(overdue bool) *skep.DeployOptions {
		return &skep.DeployOptions{DefaultBackup: skep.DeployOptions_OPTIONAL, BackupIsOverdue: overdue}
	}
	release13 := func(timeout, waited time.Duration) *skep.DeployOptions {
		return &skep.DeployOptions{Timeout: durationpb.New(timeout), WaitingSince: timestamppb.New(time.Now().Add(-waited))}
	}
	const waits, tooLong = "waits for the backup of stack app", "deploys, saved=[] unsaved=[app_db] [this deploy has no backup: the backup took too long]"
	for name, c := range map[string]struct {
		trial backupTrial
		want  string
	}{
		"it is running": {backupTrial{options: current(false)}, waits},
		"it has succeeded, apart from other data": {
			backupTrial{options: current(false), result: coverage.DeployBackupResult{Done: true, Services: []string{"app_db"}, Omissions: "s3:secret"}},
			"deploys, saved=[app_db] unsaved=[] []",
		},
		"it has failed": {
			backupTrial{options: current(false), result: coverage.DeployBackupResult{Done: true, Failure: "s3:secret is down"}},
			"deploys, saved=[] unsaved=[app_db] [this deploy has no backup: the backup failed, and an admin can see why with 'swarmctl backup ls']",
		},
		"it is overdue": {backupTrial{options: current(true)}, tooLong},
		"another deploy is running": {
			backupTrial{options: current(false), overlaps: true}, "deploys, saved=[] unsaved=[app_db] [this deploy has no backup: " + anotherDeployRuns + "]",
		},
		"it is declined":                   {backupTrial{options: &skep.DeployOptions{DefaultBackup: skep.DeployOptions_DECLINED}}, "deploys, saved=[] unsaved=[app_db] []"},
		"0.13.0 has time left":             {backupTrial{options: release13(time.Hour, time.Minute)}, waits},
		"0.13.0 has waited five minutes":   {backupTrial{options: release13(time.Hour, 5*time.Minute)}, tooLong},
		"0.13.0 is about to stop its wait": {backupTrial{options: release13(time.Minute, 50*time.Second)}, tooLong},
	} {
		c.trial.caller = ci
		got, asked := c.trial.run(t)
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		if asked != nil && (!asked.ByDeployUser || !asked.ByDefault || asked.DeployID == "d1") {
			t.Errorf("%s: it has asked for %+v", name, asked)
		}
	}
}

func TestDeployInheritsTheBackupOfTheOneThatItReplaces(t *testing.T) {
	t.Parallel()
	db := []string{"db"}
	for name, c := range map[string]struct {
		older, newer *skep.StackDeploy
		unsaved      bool
	}{
		"the older one has saved the data":     {&skep.StackDeploy{Saved: db}, &skep.StackDeploy{Unsaved: slices.Clone(db)}, false},
		"its backup has failed":                {&skep.StackDeploy{Unsaved: db}, &skep.StackDeploy{}, true},
		"only the newer one changes the image": {&skep.StackDeploy{}, &skep.StackDeploy{Unsaved: db}, true},
		"neither needs a backup":               {&skep.StackDeploy{}, &skep.StackDeploy{}, false},
	} {
		inheritBackup(c.newer, c.older, "db")
		if got := slices.Contains(c.newer.Unsaved, "db"); got != c.unsaved {
			t.Errorf("%s: got %v", name, c.newer)
		}
	}
}
