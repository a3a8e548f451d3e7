package datasim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/backup/coverage"
	"skep/internal/jobs/schedule"
	"skep/internal/stack/autoupdate/autoupdateserver"
	"skep/internal/stack/autoupdate/outdated"
	"skep/internal/stack/lookup"
	"skep/internal/stack/stackserver"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file gives the project of update_world_test.go a registry and the schedule of its updates, and takes it through nights.

const (
	followedTag = "app:1"
	// quietTicks is for how many ticks nothing must change before they get longer, or the night is over.
	quietTicks = 4
	longTick   = 10 * time.Second
)

// nightWorld has a project that follows its tag every night at 04:00.
type nightWorld struct {
	*updateWorld
	backupRuns *backupRuns
	// ledBy is the leader to which the one of the backups belongs.
	ledBy *stackserver.Server
	// publishesPort lets visitors get past the proxy.
	publishesPort bool
	// tagged is the image that the tag names.
	tagged string
	// repairs holds the ends of the faults that last.
	repairs []repair
	// command is what the owner does tonight, or nil.
	command *ownersCommand
	// defect is called after each tick.
	defect func(*nightWorld)

	// steps counts the different states of the night. step describes the current one, which has lasted for quiet ticks.
	steps, quiet int
	step         string
	tonight      evening
	// triedIn holds the update that has first started each bad image.
	triedIn map[string]string
	// intactRows is the first of the rows that the owner has not given up.
	intactRows int
}

type repair struct {
	at time.Time
	do func()
}

// newNightWorld must be called in a synctest bubble.
func newNightWorld(seed uint64) *nightWorld {
	w := &nightWorld{updateWorld: newUpdateWorld(), defect: func(*nightWorld) {}, triedIn: map[string]string{}}
	w.rand = rand.New(rand.NewPCG(seed, 0))
	w.Do(w, featuregate.RecordRelease)
	w.backupRuns = newBackupRuns(w.shopWorld)
	w.backUpForDeploy = w.backupRuns.leader().BackUpForDeploy
	w.elect()
	return w
}

// open deploys the project for the first time.
func (w *nightWorld) open() {
	w.edit = func(spec *api.ServiceSpec) {
		if spec.Annotations.Name != "web" {
			return
		}
		spec.Annotations.Labels[state.AutoUpdateLabel] = "0 4 * * *"
		spec.Annotations.Labels[state.AutoUpdateMinAgeLabel] = "0s"
		if w.publishesPort {
			spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 80, PublishedPort: 8080, PublishMode: api.PortConfig_HOST}}}
		}
	}
	w.publish(release{})
	w.up(w.tagged)
	w.calm()
}

// publish moves the tag to a new image. If r has a schema, the image gets one that is later than all before.
func (w *nightWorld) publish(r release) {
	number := len(w.releases)
	if r.schema > 0 {
		r.schema = number
	} else {
		r.schema = w.releases[w.imageOf("web")].schema
	}
	w.tagged = fmt.Sprintf("%s@sha256:%s", followedTag, strings.Repeat(fmt.Sprintf("%04d", number), 16))
	w.releases[w.tagged] = r
	w.note("the tag names %s: %+v", shortImage(w.tagged), r)
}

func (w *nightWorld) lookUp(_ context.Context, _ *store.Snapshot, services []*api.Service) (results []*outdated.Result) {
	for _, v := range services {
		r := &outdated.Result{ImageUpdate: &skep.ImageUpdate{Service: store.NameOf(v)}, HasTag: !w.registryFails}
		if w.registryFails {
			r.Error = "too many requests"
		} else if v.Spec.Task.GetContainer().Image != w.tagged {
			_, r.NewDigest, _ = strings.Cut(w.tagged, "@")
		}
		results = append(results, r)
	}
	return results
}

// imageOf returns the image in the spec of a service, or "".
func (w *nightWorld) imageOf(service string) string {
	v, _ := w.Store.Read().Services.Named(service)
	return v.GetSpec().GetTask().GetContainer().GetImage()
}

// tick lets everything act once, and reports whether anything may still happen by itself.
func (w *nightWorld) tick() bool {
	interval := time.Second
	if w.quiet >= quietTicks {
		interval = longTick
	}
	if w.quiet >= 2*quietTicks && (!w.a.up || !w.b.up || w.storageFails) {
		interval = time.Minute
	}
	w.repairUntil(w.Now())
	w.repeatCommand()
	nights := &autoupdateserver.Runner{
		Store: w.Store, Now: w.Now, NewID: func() string { return w.options(0).Record.Id },
		LookUp: w.lookUp, Start: w.server.Leader.StartUpdate, Log: slog.New(slog.DiscardHandler),
	}
	if u := w.update(); u == nil || u.Phase == skep.UnattendedUpdate_ENDED || w.quiet == quietTicks { // it has an interval of its own
		if err := nights.Step(w.mortal()); !w.dead {
			w.must(err)
		}
	}
	busy := w.tickAfter(interval)
	if w.ledBy != w.server {
		w.ledBy = w.server
		w.backupRuns.lead()
	}
	w.backupRuns.rest(interval)
	w.defect(w)
	w.checkRows()
	w.checkTries()

	w.quiet++
	if step := w.describe(); step != w.step {
		w.steps++
		w.step, w.quiet = step, 0
		w.note("%d: %s", w.steps, step)
	}
	return busy || w.isBackingUp() || w.command.isPending() && len(w.repairs) == 0
}

func (w *nightWorld) isBackingUp() bool {
	return schedule.LastRun(coverage.Plan(w.Store.Read()).Schedule).GetResult() == skep.JobRun_RUNNING
}

// calm ticks until nothing is under way. A site that keeps crashing does not count.
func (w *nightWorld) calm() { w.calmAfter(func() {}) }

// calmAfter is calm, with something that happens before each tick.
func (w *nightWorld) calmAfter(event func()) {
	for idle, ticks := 0, 0; idle < quietTicks; ticks++ {
		event()
		idle++
		if w.tick() {
			idle = 0
		}
		if ticks > 2000 {
			w.Fatalf("the night does not end")
		}
	}
}

// later ends a fault after some time, or in the morning.
func (w *nightWorld) later(d time.Duration, do func()) {
	w.repairs = append(w.repairs, repair{w.Now().Add(d), do})
}

func (w *nightWorld) repairUntil(now time.Time) {
	w.repairs = slices.DeleteFunc(w.repairs, func(r repair) bool {
		if r.at.After(now) {
			return false
		}
		w.note("a fault ends")
		r.do()
		w.quiet = 0
		return true
	})
}

// strike is a fault at one step of a night.
type strike struct {
	fault nightFault
	step  int
	// when, if set, delays it until the description of a step has this text.
	when string
}

// awaitNight advances the clock to the time of the next update.
func (w *nightWorld) awaitNight() {
	const day, updateTime = 24 * time.Hour, 4 * time.Hour
	w.Wait(w.Now().Add(-updateTime).Truncate(day).Add(day + updateTime).Sub(w.Now()))
	w.backupRuns.rest(time.Hour) // for the scheduled backup
}

// spendNight runs the next update with some faults, and checks the morning. It returns the step at which the update began to
// deploy, and the last one.
func (w *nightWorld) spendNight(strikes ...strike) (deployStep, lastStep int) {
	w.awaitNight()
	w.tonight, w.command = w.evening(), nil
	w.steps, w.quiet = 0, 0
	var struck []nightFault
	w.calmAfter(func() {
		if w.update().GetPhase() == skep.UnattendedUpdate_SAVING {
			deployStep = w.steps + 1
		}
		strikes = slices.DeleteFunc(strikes, func(s strike) bool {
			if s.step > w.steps || !strings.Contains(w.step, s.when) {
				return false
			}
			w.note("%s", s.fault.name)
			s.fault.strike(w)
			struck, w.quiet = append(struck, s.fault), 0
			return true
		})
	})
	lastStep = w.steps
	if len(w.repairs) > 0 {
		w.repairUntil(w.Now().Add(24 * time.Hour))
		w.calm()
	}
	w.dies = func() bool { return false }
	w.checkMorning(struck)
	return deployStep, lastStep
}

func (w *nightWorld) note(format string, args ...any) {
	fmt.Fprintf(&w.log, "%s %s\n", w.Now().Format("Jan 2 15:04:05"), fmt.Sprintf(format, args...))
}

func shortImage(image string) string {
	if _, digest, pinned := strings.Cut(image, "@sha256:"); pinned {
		return "#" + strings.TrimLeft(digest[:4], "0")
	}
	return image
}

// describe returns what makes a state one step of a night: the phases of all operations, and the specs and containers.
// The restarts of a crashing site are no steps.
func (w *nightWorld) describe() string {
	s, u := w.Store.Read(), w.update()
	parts := []string{fmt.Sprint(u.GetPhase(), " ", u.GetOutcome(), " held=", w.isHeld())}
	if w.isBackingUp() {
		run := schedule.LastRun(coverage.Plan(s).Schedule)
		pass := coverage.UpdateBackupOfRun(coverage.Plan(s), run.Number)
		parts = append(parts, fmt.Sprint("backup ", pass.GetPass(), " ready=", pass.GetReady(), " snapshots=", len(w.restorer.snapshots)))
	}
	for _, d := range lookup.DeploysOf(s, shop) {
		if d.Phase != skep.StackDeploy_ENDED {
			parts = append(parts, fmt.Sprint("deploy ", d.Revision, " ", d.Phase, " ", d.Outcome))
		}
	}
	if b := w.rollback(); b != nil && b.Phase != skep.DataRollback_ENDED {
		parts = append(parts, fmt.Sprint("rollback ", b.Phase, " restored=", w.restored()))
	}
	for _, name := range []string{"db", "setup", "web", "worker"} {
		v, _ := s.Services.Named(name)
		text := name + "=" + shortImage(w.imageOf(name))
		if state.StackStopped(v.GetSpec()) {
			text += " stopped"
		}
		for t := range w.containersOf(name) {
			if model.Wanted(t.DesiredState) {
				text += " runs"
			}
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}
