package datasim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/sitehold"
	"skep/internal/stack/deploy"
	"skep/internal/stack/deploy/deployserver"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// night is an unattended update, and what it has to leave.
type night struct {
	image   string
	failsAt skep.UpdateBackup_Pass
	outcome skep.UnattendedUpdate_Outcome
}

var nights = map[string]night{
	"good":                 {image: goodImage, outcome: skep.UnattendedUpdate_UPDATED},
	"crashes":              {image: crashingImage, outcome: skep.UnattendedUpdate_UNDONE},
	"migrates and crashes": {image: migratesAndDies, outcome: skep.UnattendedUpdate_RETURNED},
	"migrates and errs":    {image: migratesAndErrs, outcome: skep.UnattendedUpdate_RETURNED},
	"serves and crashes":   {image: migratesAndLasts, outcome: skep.UnattendedUpdate_NEEDS_OWNER},
	"failed upload":        {image: goodImage, failsAt: skep.UpdateBackup_FIRST, outcome: skep.UnattendedUpdate_UNCHANGED},
	"failed last pass":     {image: goodImage, failsAt: skep.UpdateBackup_LAST, outcome: skep.UnattendedUpdate_UNCHANGED},
}

// inProject runs a test in which the project serves with its first image. edit may be nil.
func inProject(t *testing.T, name string, edit func(*api.ServiceSpec), run func(*updateWorld)) {
	t.Helper()
	w := newUpdateWorld()
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case violation:
			t.Fatalf("%s: %v\nupdate: %v\nrollback: %v\n%s", name, reason.error, w.update(), w.rollback(), w.Text())
		default:
			panic(reason)
		}
	}()
	if edit != nil {
		w.edit = edit
	}
	w.up(firstImage)
	w.finish()
	run(w)
}

func (w *updateWorld) spend(n night) {
	w.failsAt = n.failsAt
	w.startUpdate(n.image)
	w.finish()
	u := w.update()
	hasFailed := n.outcome != skep.UnattendedUpdate_UPDATED && n.outcome != skep.UnattendedUpdate_UNCHANGED
	if u.Outcome != n.outcome || u.ImageFailed != hasFailed {
		w.Fatalf("want the outcome %v", n.outcome)
	}
	w.expectNothingLeft()
	switch n.outcome {
	case skep.UnattendedUpdate_UPDATED:
		w.expectServing(n.image)
	case skep.UnattendedUpdate_NEEDS_OWNER:
		if want := fmt.Sprintf("swarmctl stack rollback --with-data --to %d shop", u.FormerRevision); u.Command != want {
			w.Fatalf("want the command %s", want)
		}
	default:
		w.expectServing(firstImage)
	}
}

// expectNothingLeft checks what holds after every update: no write is lost, and nothing stays stopped, held or stored.
func (w *updateWorld) expectNothingLeft() {
	s := w.Store.Read()
	for i := range w.rows {
		if !w.database().writes[firstRow+i] {
			w.Fatalf("row %d of %d is lost", i, w.rows)
		}
	}
	for _, v := range lookup.ServicesOf(s, shop) {
		if state.StackStopped(v.Spec) {
			w.Fatalf("%s stays stopped", store.NameOf(v))
		}
	}
	if u := w.update(); u.Phase != skep.UnattendedUpdate_ENDED || sitehold.Stands(s, shop, u.Id) {
		w.Fatalf("the update has not ended, or still holds its visitors")
	}
	for r := range s.ResourcesOf(state.DeployFilesKind) {
		w.Fatalf("%s remains", r.Id)
	}
	if len(lookup.ServicesOf(s, shop)) != 4 || s.Services.Len() != 4 {
		w.Fatalf("a service is missing, or a job remains")
	}
}

func (w *updateWorld) expectServing(image string) {
	for range 8 {
		w.tick()
	}
	if got, want := w.running(), fmt.Sprintf("db=postgres:17 web=%s worker=%[1]s", image); got != want {
		w.Fatalf("%s runs, want %s", got, want)
	}
}

func TestUnattendedUpdatesFollowEachOther(t *testing.T) {
	t.Parallel()
	inProject(t, "a week", nil, func(w *updateWorld) {
		for _, name := range []string{"crashes", "migrates and crashes", "failed upload", "failed last pass", "migrates and errs", "good"} {
			w.spend(nights[name])
		}
	})
	inProject(t, "a late crash", nil, func(w *updateWorld) { w.spend(nights["serves and crashes"]) })
}

func TestGoodUnattendedUpdate(t *testing.T) {
	t.Parallel()
	inProject(t, "good", nil, func(w *updateWorld) {
		database := w.containersOf("db")
		w.spend(nights["good"])
		u, newest := w.update(), revision.Newest(revision.List(w.Store.Read(), shop))
		if newest.User != state.UpdateAuthor || newest.Number != u.Revision || newest.Outcome != skep.StackRevision_SUCCEEDED {
			w.Fatalf("the revision is %v", newest)
		}
		// Each round trip to a node takes the simulation a second or two.
		if took := u.PhaseSince.AsTime().Sub(u.StartedAt.AsTime()); took < deploy.WatchPeriod+w.held || w.held > 20*time.Second {
			w.Fatalf("it took %v, and held the visitors for %v", took, w.held)
		}
		for _, c := range w.containersOf("db") {
			for _, before := range database {
				if c != before {
					w.Fatalf("the database was restarted")
				}
			}
		}
	})
}

func TestUnattendedUpdateSurvivesTheLeadersDeath(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"good", "migrates and crashes", "failed last pass"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := nights[name]
			for fatal, died := 1, true; died; fatal++ {
				inProject(t, fmt.Sprint("death at transaction ", fatal), nil, func(w *updateWorld) {
					transactions := 0
					w.dies = func() bool { transactions++; return transactions == fatal }
					w.spend(n)
					died = transactions >= fatal
				})
			}
		})
	}
}

// interruptions are what the owner may do during an update. Each reports whether the leader has accepted it.
var interruptions = map[string]func(*updateWorld) bool{
	"a deploy": func(w *updateWorld) bool { return w.up(goodImage+"-by-hand") == "" },
	"a restart": func(w *updateWorld) bool {
		return w.operate(skep.StackDeploy_RESTART) == nil
	},
	"a cancellation": func(w *updateWorld) bool {
		_, _ = w.server.Leader.CancelDeploy(context.Background(), &skep.CancelDeployRequest{Stack: shop, Id: w.update().Id})
		return true // there may be no such deploy yet
	},
}

func TestOwnerInterruptsAnUnattendedUpdate(t *testing.T) {
	t.Parallel()
	for name, interrupt := range interruptions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for ticks, reached := 0, true; reached; ticks += 3 {
				inProject(t, fmt.Sprint("after ", ticks, " ticks"), nil, func(w *updateWorld) {
					w.startUpdate(migratesAndDies)
					for range ticks {
						reached = w.tick()
					}
					for !interrupt(w) && w.tick() {
					}
					w.finish()
					w.expectNothingLeft()
					if name == "a deploy" {
						w.expectServing(goodImage + "-by-hand")
					}
				})
			}
		})
	}
}

func TestOwnersDeployWinsOverTheFetch(t *testing.T) {
	t.Parallel()
	inProject(t, "a deploy", nil, func(w *updateWorld) {
		w.startUpdate(migratesAndDies)
		for w.rollback() == nil && w.tick() {
		}
		if refusal := w.up(goodImage); refusal != "" {
			w.Fatalf("%s", refusal)
		}
		w.finish()
		w.expectNothingLeft()
		w.expectServing(goodImage)
	})
}

func TestRestoredSwarmEndsAnUnattendedUpdate(t *testing.T) {
	t.Parallel()
	for _, phase := range []skep.UnattendedUpdate_Phase{skep.UnattendedUpdate_SAVING, skep.UnattendedUpdate_DEPLOYING} {
		inProject(t, phase.String(), nil, func(w *updateWorld) {
			w.startUpdate(goodImage)
			for w.update().Phase < phase {
				w.tick()
			}
			w.must(deployserver.CloseDeploys(context.Background(), w.Store))
			w.elect()
			w.finish()
			w.expectNothingLeft()
		})
	}
}

func TestUnattendedUpdateReturnsNoDataInDoubt(t *testing.T) {
	t.Parallel()
	onWeb := func(edit func(*api.ServiceSpec)) func(*api.ServiceSpec) {
		return func(spec *api.ServiceSpec) {
			if spec.Annotations.Name == "web" {
				edit(spec)
			}
		}
	}
	for reason, edit := range map[string]func(*api.ServiceSpec){
		"the stack has no site": onWeb(func(spec *api.ServiceSpec) {
			delete(spec.Annotations.Labels, "traefik.http.routers.web.rule")
			delete(spec.Annotations.Labels, "traefik.http.services.web.loadbalancer.server.port")
		}),
		"service web publishes a port": onWeb(func(spec *api.ServiceSpec) {
			spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 22, PublishedPort: 2222, PublishMode: api.PortConfig_HOST}}}
		}),
		"the backup lacks volume uploads": onWeb(func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.BackupLabel] = state.BackupOff }),
	} {
		inProject(t, reason, edit, func(w *updateWorld) {
			if foreseen := w.lastingObstacle(); !strings.HasPrefix(foreseen, reason) {
				w.Fatalf("the obstacle %q was foreseen", foreseen)
			}
			w.spend(night{image: migratesAndDies, outcome: skep.UnattendedUpdate_NEEDS_OWNER})
			if !strings.Contains(w.update().Cause, "the data was not returned, because "+reason) || !w.database().writes[migration] {
				w.Fatalf("the cause is another one, or the data was returned")
			}
		})
	}
}

func TestFailingWorkerDoesNotUndoAVersionThatServes(t *testing.T) {
	t.Parallel()
	inProject(t, "a worker with another image", func(spec *api.ServiceSpec) {
		if spec.Annotations.Name == "worker" {
			spec.Task.GetContainer().Image = "mailer:1"
		}
	}, func(w *updateWorld) {
		w.must(w.server.Leader.StartUpdate(context.Background(), shop, "night", map[string]string{"web": goodImage}))
		for w.tick() {
			for _, c := range w.containersOf("worker") {
				c.running = !w.database().writes[migration]
			}
		}
		w.expectNothingLeft()
		if u := w.update(); u.Outcome != skep.UnattendedUpdate_NEEDS_OWNER || u.ImageFailed || !strings.Contains(w.running(), "web="+goodImage) {
			w.Fatalf("%s runs", w.running())
		}
	})
}

func TestWriterDuringTheReturnStopsIt(t *testing.T) {
	t.Parallel()
	inProject(t, "the worker is started", nil, func(w *updateWorld) {
		w.startUpdate(migratesAndDies)
		for w.rollback() == nil && w.tick() {
		}
		w.Do(w, func(tx *store.Tx) error {
			v, _ := tx.Services.Named("worker")
			v = model.Shallow(v)
			v.Spec = state.WithStackStopped(v.Spec, false)
			return tx.Update(v)
		})
		w.finish()
		w.expectNothingLeft()
		if w.update().Outcome != skep.UnattendedUpdate_NEEDS_OWNER {
			w.Fatalf("the data was returned")
		}
	})
}
