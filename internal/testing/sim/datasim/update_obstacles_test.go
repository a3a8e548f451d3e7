package datasim

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/sites/sitehold"
	"skep/internal/stack/apply"
	"skep/internal/stack/autoupdate/autoupdateserver"
	"skep/internal/stack/deploy/deployserver"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

func (w *updateWorld) lastingObstacle() string {
	return deployserver.LastingObstacle(w.Store.Read(), shop, []string{"setup", "web", "worker"})
}

func (w *updateWorld) reach(phase skep.UnattendedUpdate_Phase) {
	for w.update().Phase < phase {
		w.tick()
	}
}

// expectEnd finishes the update, whose cause has to contain a text.
func (w *updateWorld) expectEnd(outcome skep.UnattendedUpdate_Outcome, cause string) {
	w.finish()
	w.expectNothingLeft()
	if u := w.update(); u.Outcome != outcome || !strings.Contains(u.Cause, cause) {
		w.Fatalf("want the outcome %v, because of %q", outcome, cause)
	}
}

func TestSessionPreventsTheReturn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		task     string
		phase    skep.UnattendedUpdate_Phase
		prevents bool
	}{
		"before the hold":              {"db.1", skep.UnattendedUpdate_PREPARING, false},
		"in a task that is then ended": {"web.1", skep.UnattendedUpdate_HOLDING, false},
		"in another stack":             {"dbadmin.1", skep.UnattendedUpdate_DEPLOYING, false},
		"during the last pass":         {"db.1", skep.UnattendedUpdate_HOLDING, true},
		"in the new version":           {"web.1", skep.UnattendedUpdate_DEPLOYING, true},
		"just before the return":       {"db.1", skep.UnattendedUpdate_RETURNING, true},
	} {
		inProject(t, name, nil, func(w *updateWorld) {
			w.startUpdate(migratesAndDies)
			w.reach(c.phase)
			entry, err := state.AuditResource(state.AuditKind, 1, &skep.AuditEntry{Type: skep.AuditEntry_SESSION, Action: "exec", Detail: c.task + ": psql"})
			w.must(err)
			w.Do(w, func(tx *store.Tx) error { return collection.Put(tx, entry) })
			if c.prevents {
				w.expectEnd(skep.UnattendedUpdate_NEEDS_OWNER, "because 'swarmctl exec' has reached service")
			} else {
				w.expectEnd(skep.UnattendedUpdate_RETURNED, "")
			}
		})
	}
}

func TestCopyIntoAStoppedTaskPreventsTheReturn(t *testing.T) {
	t.Parallel()
	inProject(t, "during the last pass", nil, func(w *updateWorld) {
		w.startUpdate(migratesAndDies)
		w.reach(skep.UnattendedUpdate_HOLDING)
		entry, err := state.AuditResource(state.AuditKind, 1, &skep.AuditEntry{Type: skep.AuditEntry_SESSION, Action: "cp", Detail: `web.1: to "/data"`})
		w.must(err)
		w.Do(w, func(tx *store.Tx) error { return collection.Put(tx, entry) })
		w.expectEnd(skep.UnattendedUpdate_NEEDS_OWNER, "because 'swarmctl cp' has reached service")
	})
}

func TestDumpThatMayOmitADatabase(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		dump                            string
		initScript, secondSite, mayOmit bool
	}{
		"one application":    {dump: "pg_dump shop"},
		"an init script":     {dump: "pg_dump shop", initScript: true, mayOmit: true},
		"two applications":   {dump: "pg_dump shop", secondSite: true, mayOmit: true},
		"a dump of them all": {dump: "pg_dumpall", initScript: true, secondSite: true},

		"all of MariaDB":            {dump: "mariadb-dump -uroot -A", initScript: true},
		"all of MySQL, as an array": {dump: `["mysqldump","-A"]`, initScript: true},
		"one of MariaDB":            {dump: "mariadb-dump -a shop-A", initScript: true, mayOmit: true},
		"all of MongoDB":            {dump: "mongodump --archive --authenticationDatabase admin", initScript: true},
		"a URI without a database":  {dump: "mongodump --archive --uri mongodb://localhost/?authSource=admin", initScript: true},
		"one of MongoDB":            {dump: "mongodump --archive --db=shop", initScript: true, mayOmit: true},
		"the short option":          {dump: `["mongodump","-d","shop"]`, initScript: true, mayOmit: true},
		"a URI with a database":     {dump: "mongodump --archive mongodb://localhost/shop", initScript: true, mayOmit: true},
		"a URI in a variable":       {dump: `mongodump --archive --uri="$DB"`, initScript: true, mayOmit: true},
	} {
		inProject(t, name, func(spec *api.ServiceSpec) {
			labels, container := spec.Annotations.Labels, spec.Task.GetContainer()
			if spec.Annotations.Name == "worker" && c.secondSite {
				container.Image = "wiki:1"
				labels["traefik.http.routers.wiki.rule"] = "Host(`wiki.test`)"
				labels["traefik.http.services.wiki.loadbalancer.server.port"] = "80"
			}
			if spec.Annotations.Name != "db" {
				return
			}
			labels[state.BackupCommandLabel] = c.dump
			if c.initScript {
				script := &api.Mount{Type: api.Mount_BIND, Source: "/srv/init.sql", Target: "/docker-entrypoint-initdb.d/init.sql", Readonly: true}
				container.Mounts = append(container.Mounts, script)
			}
		}, func(w *updateWorld) {
			want := ""
			if c.mayOmit {
				want = "service db may have a second database, which its dump would omit"
			}
			if got := w.lastingObstacle(); got != want {
				w.Fatalf("got the obstacle %q", got)
			}
		})
	}
}

func TestStatusNamesALastingObstacle(t *testing.T) {
	t.Parallel()
	inProject(t, "a published port", func(spec *api.ServiceSpec) {
		if spec.Annotations.Name == "web" {
			spec.Annotations.Labels[state.AutoUpdateLabels()[0]] = "daily"
			spec.Task.GetContainer().Image += "@sha256:" + strings.Repeat("ab", 32)
			spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 22, PublishedPort: 2222, PublishMode: api.PortConfig_HOST}}}
		}
	}, func(w *updateWorld) {
		next := strings.Join(autoupdateserver.Status(w.Store.Read(), shop, w.Now()).GetNext(), "\n")
		if !strings.HasSuffix(next, "if it fails, its data cannot return automatically, because service web publishes a port") {
			w.Fatalf("the next update is %q", next)
		}
	})
}

func TestSlowDumpStopsNothing(t *testing.T) {
	t.Parallel()
	inProject(t, "six minutes", nil, func(w *updateWorld) {
		w.backUpForDeploy = func(ctx context.Context, b coverage.DeployBackup) (coverage.DeployBackupResult, error) {
			result, err := w.advanceBackup(ctx, b)
			result.DumpTime = 6 * time.Minute
			return result, err
		}
		w.elect()
		w.startUpdate(goodImage)
		w.expectEnd(skep.UnattendedUpdate_UNCHANGED, "the dump took 6m0s")
		if w.held > 0 || len(w.update().Stopped) > 0 {
			w.Fatalf("something was stopped")
		}
	})
}

// tickRejecting is tick on a node that rejects the job's tasks with an image.
func (w *updateWorld) tickRejecting(image string) {
	w.Wait(time.Second)
	_, err := w.server.Leader.Step(context.Background())
	w.must(err)
	w.server.Leader.AwaitChecks()
	id := w.update().Id
	w.Do(w, func(tx *store.Tx) error { return sitehold.Settle(tx, shop, id, nil) })
	w.settle()
	for _, task := range w.Tasks() {
		isNew := task.ServiceAnnotations.Name == "setup" && task.Spec.GetContainer().Image == image
		if isNew && task.NodeId != "" && !model.Terminal(task.Status.State) {
			w.Report(w, task.Id, api.TaskState_REJECTED)
		}
	}
	w.work()
	w.act()
}

func TestImageThatNeverStartsFailsInTheSecondNight(t *testing.T) {
	t.Parallel()
	inProject(t, "rejected tasks", nil, func(w *updateWorld) {
		for _, c := range []struct {
			image  string
			blamed bool
		}{{goodImage, false}, {crashingImage, false}, {crashingImage, true}} {
			w.startUpdate(c.image)
			for ticks := 0; w.update().Phase != skep.UnattendedUpdate_ENDED && ticks < 1500; ticks++ {
				w.tickRejecting(c.image)
			}
			if u := w.update(); u.Outcome != skep.UnattendedUpdate_UNDONE || u.ImageStarted || u.ImageFailed != c.blamed {
				w.Fatalf("want an undo, and that the image is blamed: %v", c.blamed)
			}
		}
	})
}

func TestInvalidCommandLeavesAnUpdateAlone(t *testing.T) {
	t.Parallel()
	for _, phase := range []skep.UnattendedUpdate_Phase{skep.UnattendedUpdate_SAVING, skep.UnattendedUpdate_RETURNING} {
		inProject(t, phase.String(), nil, func(w *updateWorld) {
			w.startUpdate(migratesAndDies)
			w.reach(phase)
			web, _ := w.Store.Read().Services.Named("web")
			invalid := &skep.StackService{Spec: &api.ServiceSpec{Annotations: web.Spec.Annotations, Task: &api.TaskSpec{
				Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{}},
			}}}
			r, err := apply.RequestOf(w.options(0), []*skep.StackPart{{Part: &skep.StackPart_Service{Service: invalid}}})
			w.must(err)
			_, deployErr := w.server.Leader.Submit(context.Background(), r)
			_, restartErr := w.server.Leader.OperateStack(context.Background(), &skep.OperateStackRequest{
				Stack: shop, Id: "typo", Options: &skep.DeployOptions{},
				Selected: &skep.ServicesOperation{Operation: skep.StackDeploy_RESTART, Services: []string{"wbe"}},
			})
			if deployErr == nil || restartErr == nil {
				w.Fatalf("got the errors %v and %v", deployErr, restartErr)
			}
			w.expectEnd(skep.UnattendedUpdate_RETURNED, "")
		})
	}
}

func TestReturnOutlastsAnOutageOfTheStorage(t *testing.T) {
	t.Parallel()
	inProject(t, "ten minutes", nil, func(w *updateWorld) {
		if foreseen := w.lastingObstacle(); foreseen != "" {
			w.Fatalf("the obstacle %q was foreseen", foreseen)
		}
		w.startUpdate(migratesAndDies)
		w.reach(skep.UnattendedUpdate_RETURNING)
		snapshots := w.restorer.snapshots
		w.restorer.snapshots = nil
		for range 10 {
			w.Wait(time.Minute)
			w.tick()
		}
		w.restorer.snapshots = snapshots
		w.expectEnd(skep.UnattendedUpdate_RETURNED, "")
	})
}

func TestUndoOfAnUpdateChecksTheSitesThatHavePassed(t *testing.T) {
	t.Parallel()
	inProject(t, "a crash after the release", nil, func(w *updateWorld) {
		w.startUpdate(migratesAndLasts)
		for w.tick() {
			deploys := lookup.DeploysOf(w.Store.Read(), shop)
			if i := slices.IndexFunc(deploys, func(d *skep.StackDeploy) bool { return d.Undoes != "" }); i >= 0 && len(deploys[i].Sites) > 0 {
				return
			}
		}
		w.Fatalf("the undo has awaited no site")
	})
}
