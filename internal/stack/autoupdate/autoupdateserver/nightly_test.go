package autoupdateserver_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/health/healthreport"
	"skep/internal/health/status"
	"skep/internal/stack/autoupdate"
	"skep/internal/stack/autoupdate/autoupdateserver"
	"skep/internal/stack/autoupdate/outdated"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/testing/sim"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop/looptest"
	"skep/store/revision"
)

const (
	day     = 24 * time.Hour
	daily   = "0 4 * * *"
	sundays = "0 4 * * sun"
)

// swarm has the real control loops, a registry, and updates that end as the test says. It starts at midnight on
// Tuesday, 1 January 2030. Each step has a new Runner, as after a leader change.
type swarm struct {
	*looptest.Cluster
	t *testing.T
	// digests and newerTags are by tag. A tag without a digest fails its lookup.
	digests   map[string]string
	newerTags map[string][]string
	// versions is by image.
	versions map[string]string
	// order is what the next revisions record as depends_on, by service.
	order    map[string][]*skep.StackDependency
	refusal  error
	ids      int
	lookedUp []string
	// started describes the updates since the last call of expect.
	started []string
}

func newSwarm(t *testing.T) *swarm {
	t.Parallel()
	w := &swarm{Cluster: sim.NewCluster(), t: t, digests: map[string]string{}, newerTags: map[string][]string{}}
	w.Draw(t, "node a")
	w.Do(t, featuregate.RecordRelease)
	return w
}

// deploy creates a service with the digest v1 of a tag. settings is empty, or the schedule and min_age.
func (w *swarm) deploy(name, tag string, settings ...string) {
	stack, _, _ := strings.Cut(name, "_")
	w.Draw(w.t, fmt.Sprintf("service %s stack=%s image=%s@sha256:v1", name, stack, tag))
	w.digests[tag] = "v1"
	w.edit(name, func(spec *api.ServiceSpec) {
		for i, value := range settings {
			spec.Annotations.Labels[state.AutoUpdateLabels()[i]] = value
		}
	})
	w.addRevision(stack, &skep.StackRevision{})
	w.step()
}

func (w *swarm) edit(name string, change func(*api.ServiceSpec)) {
	w.Do(w.t, func(tx *store.Tx) error {
		svc, _ := tx.Services.Get(name)
		spec := proto.CloneOf(svc.Spec)
		change(spec)
		return tx.Update(model.Updated(svc, spec, false, w.Now()))
	})
	w.converge()
}

func (w *swarm) converge() {
	for range 8 {
		w.Settle(w.t)
		for _, task := range w.Tasks() {
			switch state := task.Status.State; {
			case task.DesiredState <= api.TaskState_RUNNING && state < task.DesiredState && task.NodeId != "":
				w.Report(w.t, task.Id, task.DesiredState)
			case task.DesiredState > api.TaskState_RUNNING && state <= api.TaskState_RUNNING:
				w.Report(w.t, task.Id, api.TaskState_SHUTDOWN)
			}
		}
		w.Wait(10 * time.Second)
	}
}

func (w *swarm) newID() string {
	w.ids++
	return fmt.Sprint("id", w.ids)
}

func (w *swarm) addRevision(stack string, r *skep.StackRevision) {
	content := &skep.StackContent{}
	for _, svc := range lookup.ServicesOf(w.Store.Read(), stack) {
		content.Services = append(content.Services, &skep.StackService{Spec: svc.Spec, DependsOn: w.order[store.NameOf(svc)]})
	}
	r.RecordId, r.Time, r.Outcome = w.newID(), timestamppb.New(w.Now()), skep.StackRevision_SUCCEEDED
	if err := revision.Add(w.t.Context(), w.Store, stack, r, content); err != nil {
		w.t.Fatal(err)
	}
}

func (w *swarm) lookUp(_ context.Context, _ *store.Snapshot, services []*api.Service) (results []*outdated.Result) {
	for _, svc := range services {
		tag, deployed, _ := strings.Cut(svc.Spec.Task.GetContainer().Image, "@")
		tag = strings.TrimPrefix(tag, "docker.io/library/")
		w.lookedUp = append(w.lookedUp, tag)
		r := &outdated.Result{ImageUpdate: &skep.ImageUpdate{Service: store.NameOf(svc), NewerTags: w.newerTags[tag]}, HasTag: w.digests[tag] != ""}
		if digest := "sha256:" + w.digests[tag]; !r.HasTag {
			r.Error = "too many requests"
		} else if digest != deployed {
			r.NewDigest = digest
		}
		results = append(results, r)
	}
	return results
}

func (w *swarm) start(_ context.Context, stack, id string, images map[string]string) error {
	if w.refusal != nil {
		return w.refusal
	}
	u := &skep.UnattendedUpdate{
		Id: id, Stack: stack, Images: images, FormerImages: map[string]string{},
		StartedAt: timestamppb.New(w.Now()), Phase: skep.UnattendedUpdate_DEPLOYING, PhaseSince: timestamppb.New(w.Now()),
	}
	text := w.Now().Format("Jan 2")
	for _, name := range slices.Sorted(maps.Keys(images)) {
		svc, _ := w.Store.Read().Services.Get(name)
		u.FormerImages[name] = svc.Spec.Task.GetContainer().Image
		text += " " + name + "=" + images[name][strings.LastIndex(images[name], ":")+1:]
	}
	w.started = append(w.started, text)
	w.Do(w.t, func(tx *store.Tx) error { return collection.UnattendedUpdates().Put(tx, u) })
	return nil
}

func (w *swarm) step() {
	w.t.Helper()
	r := &autoupdateserver.Runner{Store: w.Store, Now: w.Now, NewID: w.newID, LookUp: w.lookUp, Start: w.start, Log: slog.New(slog.DiscardHandler)}
	r.VersionOf = func(_ context.Context, _ *api.Service, image string) string { return w.versions[image] }
	if err := r.Step(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
}

// nights advances the clock to some seconds after 04:00, n times.
func (w *swarm) nights(n int) {
	for range n {
		next := w.Now().Add(-4 * time.Hour).Truncate(day).Add(day + 4*time.Hour)
		w.Wait(next.Sub(w.Now()) + time.Duration(30-next.Day()%30)*time.Second) // each lookup is earlier than the last
		w.step()
		w.step()
	}
}

// end gives the running update of a stack the outcome and the other fields of result.
func (w *swarm) end(stack string, result *skep.UnattendedUpdate) {
	u := lookup.UpdateOf(w.Store.Read(), stack)
	if u == nil || u.Phase == skep.UnattendedUpdate_ENDED {
		w.t.Fatalf("no update is running: %s\n%s", w.status(), w.Text())
	}
	if result.Outcome == skep.UnattendedUpdate_UPDATED {
		w.setImages(u.Images)
		w.addRevision(stack, &skep.StackRevision{User: state.UpdateAuthor})
	}
	w.Wait(3 * time.Minute)
	proto.Merge(u, result)
	u.Phase, u.PhaseSince = skep.UnattendedUpdate_ENDED, timestamppb.New(w.Now())
	w.Do(w.t, func(tx *store.Tx) error { return collection.UnattendedUpdates().Put(tx, u) })
	w.step()
}

func (w *swarm) setImages(images map[string]string) {
	for name, image := range images {
		w.edit(name, func(spec *api.ServiceSpec) { spec.Task.GetContainer().Image = image })
	}
}

func updated() *skep.UnattendedUpdate {
	return &skep.UnattendedUpdate{Outcome: skep.UnattendedUpdate_UPDATED, Revision: 2, Command: "swarmctl stack rollback --to 1 shop"}
}

func crashed() *skep.UnattendedUpdate {
	return &skep.UnattendedUpdate{Outcome: skep.UnattendedUpdate_UNDONE, ImageFailed: true, Cause: "it exited with 1", Log: "panic: bad schema\n"}
}

func (w *swarm) expect(want ...string) {
	w.t.Helper()
	if !slices.Equal(w.started, want) {
		w.t.Fatalf("got the updates %q, want %q; the status is %s", w.started, want, w.status())
	}
	w.started = nil
}

func (w *swarm) status() string {
	status := autoupdateserver.Status(w.Store.Read(), "shop", w.Now())
	return status.GetLast() + "\n" + strings.Join(status.GetNext(), "\n")
}

func (w *swarm) news() (texts []string) {
	for _, m := range status.AutoUpdatesOf(w.Store.Read(), "shop").GetNews() {
		texts = append(texts, m.Text)
	}
	return texts
}

// warnings returns the warnings and critical problems about updates.
func (w *swarm) warnings() (text string) {
	for _, p := range healthreport.Evaluate(healthreport.Facts{Now: w.Now(), Snapshot: w.Store.Read()}).Problems {
		if strings.HasPrefix(p.Id, "auto-update") && p.Severity >= skep.Problem_WARNING {
			text += fmt.Sprintln(p.Severity, p.What, p.Why, p.Next)
		}
	}
	return text
}

func (w *swarm) contains(text string, parts ...string) {
	w.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			w.t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

func TestServicesWithOneImageMoveTogether(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.deploy("shop_worker", "docker.io/library/app:1")
	w.deploy("shop_pinned", "app:1")
	w.edit("shop_pinned", func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.StackImageLabel] = "app:1@sha256:v1" })
	w.deploy("shop_db", "db:1")
	w.deploy("blog_web", "app:1")
	w.nights(1)
	w.expect()
	w.digests["app:1"], w.digests["db:1"] = "v2", "v2"
	w.nights(1)
	w.expect("Jan 2 shop_web=v2 shop_worker=v2")
	w.contains(w.status(), "running now: ")
	w.end("shop", updated())
	w.nights(20)
	w.expect()
	if slices.Contains(w.lookedUp, "db:1") || len(w.news()) != 1 || w.warnings() != "" {
		t.Fatalf("got the lookups %q, the news %q and the warnings %q", w.lookedUp, w.news(), w.warnings())
	}
	w.contains(w.news()[0], "Updated: ", "app:1 from v1 to v2", "'swarmctl stack rollback --to 1 shop'")
	w.contains(w.status(), "has succeeded as revision 2", "app:1 at Wed 2030-01-23 04:00 UTC, if it has a new image")
}

func TestImageWaitsForItsAge(t *testing.T) {
	for name, c := range map[string]struct {
		schedule        string
		pushedAt, night int
	}{
		"daily, three nights later":      {daily, 2, 5},
		"weekly, at its time":            {sundays, 2, 6},
		"weekly, the first night of age": {sundays, 5, 8},
		"weekly, just after its time":    {sundays, 7, 13},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSwarm(t)
			w.deploy("shop_web", "app:1", c.schedule)
			w.nights(c.pushedAt - 1)
			w.digests["app:1"] = "v2"
			w.nights(1)
			w.contains(w.status(), fmt.Sprintf("2030-01-%02d 04:00 UTC", c.night))
			w.nights(c.night - c.pushedAt)
			w.expect(fmt.Sprintf("Jan %d shop_web=v2", c.night))
		})
	}
}

func TestTagThatNeverComesOfAgeIsReported(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily)
	for i := range 17 {
		w.digests["app:1"] = fmt.Sprint("build", i)
		w.nights(1)
	}
	w.expect()
	w.contains(w.warnings(), "WARNING", "skipped since 2030-01-02", "lower min_age")
}

func TestObstacleOnAnEarlyNightDoesNotEndTheWait(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", sundays)
	w.nights(5)
	w.digests["app:1"] = "v2"
	w.nights(1)
	delete(w.digests, "app:1")
	w.nights(1)
	w.digests["app:1"] = "v2"
	w.nights(2)
	w.expect("Jan 9 shop_web=v2")
}

func TestUpdatesGoOnAfterAWrongClock(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.Wait(365 * day)
	w.step()
	w.Wait(-365 * day)
	w.step()
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.expect("Jan 1 shop_web=v2")
}

func TestFailureEndsTheNightOfALaterSchedule(t *testing.T) {
	w := newSwarm(t)
	w.deploy("a_web", "app:1", daily, "0s")
	w.deploy("shop_web", "app:1", "30 4 * * *", "0s")
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.end("a", crashed())
	w.Wait(30 * time.Minute)
	w.step()
	w.expect("Jan 1 a_web=v2")
}

func TestLongMinAgeIsNoWarning(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "30d")
	w.digests["app:1"] = "v2"
	w.nights(29)
	if w.expect(); w.warnings() != "" {
		t.Error(w.warnings())
	}
}

func TestSkips(t *testing.T) {
	suspend := func(w *swarm) {
		plan := &skep.BackupPlan{Schedule: &skep.JobSchedule{Expression: "@daily", Suspended: true}}
		w.Do(w.t, func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
	}
	deploy := func(w *swarm) {
		d := &skep.StackDeploy{Id: "d", Stack: "shop", Phase: skep.StackDeploy_WRITING}
		w.Do(w.t, func(tx *store.Tx) error { return collection.Deploys().Put(tx, d) })
	}
	stop := func(w *swarm) {
		w.edit("shop_web", func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.StackStoppedLabel] = "true" })
	}
	for reason, cause := range map[string]func(*swarm){
		"too many requests":        func(w *swarm) { delete(w.digests, "app:1") },
		"swarmctl backup resume":   suspend,
		"busy with":                deploy,
		"shop_web is stopped":      stop,
		"shop_db is not healthy":   func(w *swarm) { w.Draw(w.t, "service shop_db stack=shop constraint=node.id==none\nsettle") },
		"no backup repository":     func(w *swarm) { w.Draw(w.t, "service shop_db stack=shop local=shop_data"); w.converge() },
		"could not start: no room": func(w *swarm) { w.refusal = errors.New("no room") },
	} {
		t.Run(reason, func(t *testing.T) {
			w := newSwarm(t)
			w.deploy("shop_web", "app:1", daily, "0s")
			w.digests["app:1"] = "v2"
			cause(w)
			w.nights(14)
			if w.expect(); w.warnings() != "" {
				t.Errorf("too early: %s", w.warnings())
			}
			w.nights(1)
			w.contains(w.warnings(), "WARNING", "app:1 in stack shop", reason)
			w.contains(w.status(), reason)

			w.edit("shop_web", func(spec *api.ServiceSpec) { delete(spec.Annotations.Labels, state.AutoUpdateLabel) })
			if w.step(); w.warnings() != "" {
				t.Errorf("without the key: %s", w.warnings())
			}
		})
	}
}

func TestNothingHappensBeforeEveryManagerIsUpgraded(t *testing.T) {
	w := newSwarm(t)
	w.Do(t, featuregate.ForgetRelease)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.digests["app:1"] = "v2"
	w.nights(2)
	w.expect()
	w.contains(w.status(), "swarmctl cluster upgrade")
}

func TestMissedNightStartsNothingByDay(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.digests["app:1"] = "v2"
	w.Wait(9 * time.Hour)
	w.step()
	w.expect()
	w.Wait(2*day - 4*time.Hour) // another night is missed, and the next one by an hour
	w.step()
	w.expect("Jan 3 shop_web=v2")
}

func TestFailedImageIsNotTriedAgain(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.edit("shop_web", func(spec *api.ServiceSpec) { spec.Task.GetContainer().Env = []string{"DB_PASSWORD=correct-horse"} })
	w.digests["app:1"] = "v2"
	w.nights(1)
	result := crashed()
	result.Log += "cannot log in with correct-horse\n"
	w.end("shop", result)
	w.contains(w.news()[0], "Warning: ", "was undone", "Why: it exited with 1", "| panic: bad schema", "| cannot log in with [hidden]")
	w.nights(20)
	w.expect("Jan 1 shop_web=v2")
	w.contains(w.status(), "its image v2 failed here on 2030-01-01")
	if len(w.news()) != 1 || w.warnings() != "" {
		t.Errorf("got the news %q and the warnings %q", w.news(), w.warnings())
	}

	w.digests["app:1"] = "v3"
	w.nights(1)
	w.end("shop", &skep.UnattendedUpdate{Outcome: skep.UnattendedUpdate_UNCHANGED, Cause: "the backup failed"})
	w.nights(1)
	w.end("shop", crashed())
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.expect("Jan 22 shop_web=v3", "Jan 23 shop_web=v3")
}

func TestRolledBackImageIsNotTriedAgain(t *testing.T) {
	for name, rollBack := range map[string]func(*swarm){
		"stack": func(w *swarm) {
			w.setImages(map[string]string{"shop_web": "app:1@sha256:v1"})
			w.addRevision("shop", &skep.StackRevision{Rollback: true, Restores: 1})
		},
		"service": func(w *swarm) {
			w.Draw(w.t, "rollback shop_web")
			w.converge()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSwarm(t)
			w.deploy("shop_web", "app:1", daily, "0s")
			w.digests["app:1"] = "v2"
			w.nights(1)
			w.end("shop", updated())
			rollBack(w)
			w.step()
			for range 2 * revision.Kept {
				w.edit("shop_web", func(spec *api.ServiceSpec) { spec.Task.ForceUpdate++ })
				w.addRevision("shop", &skep.StackRevision{})
			}
			w.nights(2)
			w.expect("Jan 1 shop_web=v2")
			w.contains(w.status(), "v2 was rolled back here on 2030-01-01")
		})
	}
}

func TestImageThatHasFailedInAUsersDeployIsRejected(t *testing.T) {
	for name, c := range map[string]struct {
		digest, containerID  string
		timedOut, isRejected bool
		wait                 state.Wait
	}{
		"not checked in time":      {digest: "sha256:v2", containerID: "c1", timedOut: true, wait: state.Wait{For: state.ForPort}},
		"started":                  {digest: "sha256:v2", containerID: "c1", isRejected: true},
		"never started":            {digest: "sha256:v2"},
		"not ready in time":        {digest: "sha256:v2", containerID: "c1", timedOut: true, isRejected: true},
		"not pulled in time":       {digest: "sha256:v2", timedOut: true},
		"an image that has worked": {digest: "sha256:v1", containerID: "c1"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSwarm(t)
			w.deploy("shop_web", "app:1", daily, "0s")
			d := &skep.StackDeploy{
				Id: "d", Stack: "shop", Phase: skep.StackDeploy_ENDED, Outcome: skep.StackDeploy_FAILED,
				StartedAt: timestamppb.New(w.Now()), Deadline: timestamppb.New(w.Now().Add(time.Minute)),
				Services: []*skep.DeployedService{{Name: "shop_web", Id: "web", FailedTaskId: "failed"}},
			}
			if c.timedOut {
				d.Outcome, d.Services[0].FailedTaskId = skep.StackDeploy_TIMED_OUT, ""
			}
			w.Do(t, func(tx *store.Tx) error {
				task := &api.Task{
					Id: "failed", ServiceId: "web", DesiredState: api.TaskState_SHUTDOWN,
					Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "app:1@" + c.digest}}},
					Status: &api.TaskStatus{
						State: api.TaskState_SHUTDOWN, RuntimeStatus: &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: c.containerID}},
					},
				}
				state.SetWait(task, c.wait)
				if err := tx.Create(task); err != nil {
					return err
				}
				return collection.Deploys().Put(tx, d)
			})
			w.digests["app:1"] = "v2"
			w.nights(1)
			rejected := status.AutoUpdatesOf(w.Store.Read(), "shop").Rejected
			wasTried := len(w.started) > 0
			if wasTried == c.isRejected || (len(rejected) > 0) != c.isRejected {
				t.Errorf("got the updates %q, and the rejected images %v", w.started, rejected)
			}
		})
	}
}

func TestFailureOfOneTagDoesNotRejectAnother(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.deploy("shop_db", "db:1", daily, "0s")
	w.digests["app:1"], w.digests["db:1"] = "v2", "fix"
	w.nights(1)
	w.end("shop", crashed())
	w.expect("Jan 1 shop_web=v2")

	w.digests["app:1"] = "v3"
	w.nights(1)
	w.end("shop", updated())
	w.end("shop", updated())
	w.expect("Jan 2 shop_db=fix", "Jan 2 shop_web=v3")
}

func TestServiceThatLagsBehindItsSiblingIsUpdated(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.deploy("shop_worker", "app:1")
	w.digests["app:1"] = "v2"
	w.setImages(map[string]string{"shop_web": "app:1@sha256:v2"})
	w.nights(1)
	w.expect("Jan 1 shop_worker=v2")
}

func TestFailedLookupCostsOneNight(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", sundays)
	w.digests["app:1"] = "v2"
	w.nights(5)
	delete(w.digests, "app:1")
	w.nights(1)
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.end("shop", updated())
	w.digests["app:1"] = "v3"
	w.nights(6)
	w.expect("Jan 7 shop_web=v2", "Jan 13 shop_web=v3")
}

func TestMessageNamesVersionsThatDiffer(t *testing.T) {
	for former, want := range map[string]string{"1.4": "app:1 from 1.4 to 1.5", "1.5": "app:1 from v1 to v2", "": "app:1 from v1 to v2"} {
		t.Run(former, func(t *testing.T) {
			w := newSwarm(t)
			w.deploy("shop_web", "app:1", daily, "0s")
			w.digests["app:1"] = "v2"
			w.versions = map[string]string{"app:1@sha256:v1": former, "app:1@sha256:v2": "1.5"}
			w.nights(1)
			w.end("shop", updated())
			w.contains(w.news()[0], want)
			w.contains(w.status(), want)
		})
	}
}

func TestSparedDatabaseIsNotReportedAsUndone(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_db", "db:1", daily, "0s")
	w.digests["db:1"] = "v2"
	w.nights(1)
	undo := &skep.StackDeploy{
		Id: "undo", Stack: "shop", Undoes: lookup.UpdateOf(w.Store.Read(), "shop").Id, Phase: skep.StackDeploy_ENDED,
		Outcome: skep.StackDeploy_SUCCEEDED, Services: []*skep.DeployedService{{Name: "shop_db", Spared: true}},
	}
	w.Do(t, func(tx *store.Tx) error { return collection.Deploys().Put(tx, undo) })
	result := crashed()
	result.Command, result.Log = "swarmctl stack rollback --with-data --to 1 shop", "Last log lines of shop_web.1:\n  | no such table"
	w.end("shop", result)
	w.contains(w.news()[0], "Warning: ", "only partly undone", "\n| no such table", "Next: check shop_db", result.Command)
	w.contains(w.status(), "only partly undone")
}

func TestRejectionOutlastsAStackThatLeavesData(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.end("shop", crashed())
	w.Draw(t, "service shop_db stack=shop local=shop_data")
	w.converge()
	w.Draw(t, "remove service shop_web\nremove service shop_db")
	w.Do(t, func(tx *store.Tx) error {
		_, err := collection.UnattendedUpdates().Remove(tx, state.UnattendedUpdateID("shop"))
		return err
	})
	w.converge()
	w.step()
	w.deploy("shop_app", "app:1", daily, "0s")
	if rejected := autoupdate.Rejected(w.Store.Read(), "shop"); autoupdate.Find(rejected, "sha256:v2") == nil {
		t.Errorf("got %v", rejected)
	}
}

func TestUpdateAccountsForAnOutageOnlyForAWhile(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.Draw(t, "service shop_db stack=shop constraint=node.id==none\nsettle")
	for _, want := range []string{"auto-update/shop", ""} {
		w.Wait(20 * time.Minute)
		problems := healthreport.Evaluate(healthreport.Facts{Now: w.Now(), Snapshot: w.Store.Read()}).Problems
		i := slices.IndexFunc(problems, func(p *skep.Problem) bool { return p.ServiceId == "shop_db" })
		if i < 0 || problems[i].CausedBy != want {
			t.Errorf("got %v, want an outage with the cause %q", problems, want)
		}
	}
}

func TestOneStackAtATimeUntilTheFirstFailure(t *testing.T) {
	w := newSwarm(t)
	for _, stack := range []string{"a", "b", "c"} {
		w.deploy(stack+"_web", stack+":1", daily, "0s")
		w.digests[stack+":1"] = "v2"
	}
	w.nights(1)
	w.expect("Jan 1 a_web=v2")
	w.end("a", updated())
	w.expect("Jan 1 b_web=v2")
	w.end("b", &skep.UnattendedUpdate{Outcome: skep.UnattendedUpdate_UNCHANGED, Stopped: []string{"b_web"}})
	w.expect()
	w.nights(1)
	w.expect("Jan 2 c_web=v2")

	// The publisher withdraws the image while b waits.
	w.digests["b:1"] = "v1"
	w.end("c", updated())
	w.expect()
}

func TestBrokenStackIsCriticalUntilItIsRepaired(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.digests["app:1"] = "v2"
	w.nights(1)
	result := crashed()
	result.Outcome, result.Command = skep.UnattendedUpdate_NEEDS_OWNER, "swarmctl stack rollback --with-data --to 1 shop"
	result.NeedsBackup = true
	result.Cause = strings.Repeat("a task failed; ", 30) + "the data was not returned"
	w.end("shop", result)
	w.contains(w.status(), result.Cause+"; '"+result.Command+"' takes it back")
	w.digests["app:1"] = "v3"
	w.nights(1)
	w.expect("Jan 1 shop_web=v2")
	w.contains(w.warnings(), "CRITICAL", "app:1 from v1 to v2", "panic: bad schema", result.Command, "the data was not returned", "sets aside")
	if len(w.news()) > 0 {
		t.Errorf("a second message: %q", w.news())
	}
	restart := &skep.StackDeploy{
		Id: "r", Stack: "shop", StartedAt: timestamppb.New(w.Now()), Phase: skep.StackDeploy_ENDED, Outcome: skep.StackDeploy_SUCCEEDED,
		Operation: skep.StackDeploy_RESTART, Services: []*skep.DeployedService{{Name: "shop_db"}},
	}
	w.Do(t, func(tx *store.Tx) error { return collection.Deploys().Put(tx, restart) })
	w.step()
	w.contains(w.warnings(), "CRITICAL")
	repair := &skep.StackDeploy{
		Id: "d", Stack: "shop", StartedAt: timestamppb.New(w.Now()), Phase: skep.StackDeploy_ENDED, Outcome: skep.StackDeploy_SUCCEEDED,
	}
	w.Do(t, func(tx *store.Tx) error { return collection.Deploys().Put(tx, repair) })
	if w.step(); strings.Contains(w.status(), result.Command) {
		t.Errorf("after the repair, the status is %s", w.status())
	}
	w.nights(1)
	if w.expect("Jan 3 shop_web=v3"); w.warnings() != "" {
		t.Error(w.warnings())
	}
}

func TestNewerTagIsAnnouncedOnce(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1.0", sundays)
	w.newerTags["app:1.0"] = []string{"1.1"}
	w.nights(3)
	delete(w.digests, "app:1.0")
	w.nights(1)
	w.digests["app:1.0"] = "v1"
	w.nights(3)
	w.newerTags["app:1.0"] = []string{"1.1", "1.2"}
	w.nights(3)
	if w.expect(); len(w.news()) != 2 {
		t.Fatalf("got %q", w.news())
	}
	w.contains(w.news()[1], "Newer tag: stack shop follows app:1.0, and its registry has 1.1, 1.2")
}

func TestRecordGoesWithItsStack(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", "weekly")
	w.contains(w.status(), "at Sun 2030-01-06 04:")
	w.Draw(t, "remove service shop_web")
	if w.step(); status.AutoUpdatesOf(w.Store.Read(), "shop") != nil {
		t.Error("the record has stayed")
	}
}

func TestImageWithoutADigestHasNoWayBack(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.edit("shop_web", func(spec *api.ServiceSpec) { spec.Task.GetContainer().Image = "app:1" })
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.expect()
	w.contains(w.status(), "without a digest", "swarmctl up --force-recreate --no-deps web")
}

func TestJobWithoutADigestIsNotToBeRecreated(t *testing.T) {
	w := newSwarm(t)
	w.Draw(t, "service shop_migrate stack=shop mode=job:1/1 image=app:1")
	w.deploy("shop_web", "app:1", daily, "0s")
	for task := range w.Store.Read().TasksOf("shop_migrate") {
		w.Report(t, task.Id, api.TaskState_COMPLETE)
	}
	w.converge()
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.expect()
	w.contains(w.status(), "without a digest", "'swarmctl up --pull always --no-deps migrate web'")
}

func TestNoUpdateWithoutTheJobThatARollbackHasRemoved(t *testing.T) {
	w := newSwarm(t)
	w.Draw(t, "service shop_migrate stack=shop mode=job:1/1 image=app:1@sha256:v1")
	w.deploy("shop_web", "app:1", daily, "0s")
	w.Draw(t, "remove service shop_migrate")
	w.addRevision("shop", &skep.StackRevision{Rollback: true, Restores: 1})
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.expect()
	w.contains(w.status(), "has removed the job shop_migrate", "swarmctl up")
	w.order = map[string][]*skep.StackDependency{"shop_web": {{Service: "shop_migrate", Condition: "service_completed_successfully"}}}
	w.addRevision("shop", &skep.StackRevision{}) // up --no-deps web
	w.nights(1)
	w.expect()
	w.order = nil
	w.addRevision("shop", &skep.StackRevision{}) // its files no longer have the job
	w.nights(1)
	w.expect("Jan 3 shop_web=v2")
}

func TestFailureThatTouchesNothingIsAnnouncedOnceAndEndsNoNight(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.deploy("wiki_web", "wiki:1", "30 4 * * *", "0s")
	w.digests["wiki:1"] = "v2"
	for night, digest := range []string{"v2", "v2", "v3"} {
		w.digests["app:1"] = digest
		w.nights(1)
		w.end("shop", &skep.UnattendedUpdate{Outcome: skep.UnattendedUpdate_UNCHANGED, Cause: "no matching manifest"})
		w.Wait(30 * time.Minute)
		if w.step(); night == 0 {
			w.end("wiki", updated())
		}
	}
	w.expect("Jan 1 shop_web=v2", "Jan 1 wiki_web=v2", "Jan 2 shop_web=v2", "Jan 3 shop_web=v3")
	if len(w.news()) != 2 {
		t.Errorf("got %q", w.news())
	}
}

func TestImageThatThePlanRefusesIsAnnouncedOnce(t *testing.T) {
	w := newSwarm(t)
	w.deploy("shop_web", "app:1", daily, "0s")
	w.digests["app:1"] = "v2"
	w.refusal = model.Errorf(model.Conflict, "it has just been deployed")
	w.nights(1)
	w.refusal = model.Errorf(model.Invalid, "it is only for linux/arm64")
	w.nights(2)
	delete(w.digests, "app:1")
	w.nights(1)
	w.digests["app:1"] = "v2"
	w.nights(1)
	w.digests["app:1"] = "v3"
	w.nights(2)
	if len(w.news()) != 2 {
		t.Fatalf("got %q", w.news())
	}
	w.contains(w.news()[0], "Warning: ", "changed nothing", "app:1 from v1 to v2", "Why: it is only for linux/arm64")
	w.refusal = nil // the owner has added a machine
	w.nights(1)
	w.expect("Jan 8 shop_web=v3")
}

func TestStoppedService(t *testing.T) {
	for name, c := range map[string]struct {
		// worker has the settings of the stopped service, and needs says which service depends on which.
		worker, needs string
		// want is the update, or else reason is in the status.
		want, reason string
	}{
		"it has another image":       {worker: "image=mailer:1@sha256:v1", want: "Jan 1 shop_web=v2"},
		"it has the image":           {worker: "image=app:1@sha256:v1", want: "Jan 1 shop_web=v2 shop_worker=v2"},
		"it depends on web":          {worker: "image=mailer:1@sha256:v1", needs: "shop_worker shop_web", want: "Jan 1 shop_web=v2"},
		"web depends on it":          {worker: "image=mailer:1@sha256:v1", needs: "shop_web shop_worker", reason: "shop_web depends on it"},
		"it has the image, and data": {worker: "image=app:1@sha256:v1 local=shop_data", reason: "shop_worker is stopped, and would run"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSwarm(t)
			if dependent, needed, hasOrder := strings.Cut(c.needs, " "); hasOrder {
				w.order = map[string][]*skep.StackDependency{dependent: {{Service: needed, Condition: "service_started"}}}
			}
			w.Draw(t, "service shop_worker stack=shop "+c.worker)
			w.deploy("shop_web", "app:1", daily, "0s")
			w.edit("shop_worker", func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.StackStoppedLabel] = "true" })
			w.digests["app:1"] = "v2"
			w.nights(1)
			if c.want != "" {
				w.expect(c.want)
				return
			}
			w.expect()
			w.contains(w.status(), c.reason)
		})
	}
}
