package datasim

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/healthreport"
	"skep/internal/health/problem"
	"skep/internal/sites/sitehold"
	"skep/internal/stack/autoupdate"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// This file has the checks of the nights. doc.go lists them.

func (r release) isBad() bool { return r.crashes || r.errs || r.lasts }

// evening is the state before a night.
type evening struct {
	revision uint64
	image    string
	// offered is the image that the night has to try, or "".
	offered string
}

func (w *nightWorld) evening() evening {
	e := evening{revision: revision.Newest(revision.List(w.Store.Read(), shop)).Number, image: w.imageOf("web")}
	if w.tagged != e.image && w.triedIn[w.tagged] == "" {
		e.offered = w.tagged
	}
	return e
}

// checkRows checks that the database has every acknowledged write, unless the owner has asked for older data.
func (w *nightWorld) checkRows() {
	if b := w.rollback(); b != nil && b.Phase != skep.DataRollback_ENDED && b.Caller.GetName() != state.UpdateAuthor {
		w.intactRows = w.rows
	}
	for i := w.intactRows; i < w.rows; i++ {
		if !w.database().writes[firstRow+i] {
			w.Fatalf("the acknowledged write %d of %d is lost", i, w.rows)
		}
	}
}

// checkTries checks that no update starts an image that has failed in another one, or that the owner has rolled back.
func (w *nightWorld) checkTries() {
	u := w.update()
	for t := range w.Store.Read().Tasks.All() {
		image := t.Spec.GetContainer().Image
		if t.Status.State != api.TaskState_RUNNING || t.ServiceAnnotations.Name != "web" {
			continue
		}
		if u.GetPhase() == skep.UnattendedUpdate_ENDED || u.GetImages()["web"] != image {
			continue
		}
		if first := w.triedIn[image]; first != "" && first != u.Id {
			w.Fatalf("update %s starts %s again, after %s", u.Id, shortImage(image), first)
		}
		if w.releases[image].isBad() {
			w.triedIn[image] = u.Id
		}
	}
}

func (w *nightWorld) isHeld() bool {
	web, _ := w.Store.Read().Services.Named("web")
	return sitehold.Held(w.Store.Read(), web)
}

// checkMorning checks a project that has come to rest after some faults, and repairs it as its owner would.
func (w *nightWorld) checkMorning(struck []nightFault) {
	w.checkNothingLeft()
	worst := harmless
	for _, f := range struck {
		if f.harm != ownerIntervenes {
			worst = max(worst, f.harm)
		}
	}
	if at := slices.IndexFunc(struck, func(f nightFault) bool { return f.harm == ownerIntervenes }); at >= 0 {
		w.checkCommand(struck[at], worst)
	} else {
		w.checkOutcomeOfNight(worst)
	}
	if !w.siteWorks() {
		w.followAdvice()
	}
	w.checkNothingStopped()
	if problems := w.criticalProblems(); len(problems) > 0 {
		w.Fatalf("the site works, but health reports %v", problems)
	}
	w.recreateJob()
}

// recreateJob follows the advice of the status after a rollback with data. Until then, an update would lack its migration.
func (w *nightWorld) recreateJob() {
	if w.imageOf("setup") != "" {
		return
	}
	w.note("the owner runs up, because the rollback has removed the job")
	w.deploySetting()
	w.calm()
	if w.imageOf("setup") != w.imageOf("web") || !w.siteWorks() {
		w.Fatalf("up has not created the job with the image of a working site")
	}
}

func (w *nightWorld) checkNothingLeft() {
	s := w.Store.Read()
	if w.isHeld() {
		w.Fatalf("the visitors are still held")
	}
	if other := lookup.BusyWith(s, shop); other != "" {
		w.Fatalf("the project is still busy with %s", other)
	}
	for v := range s.Services.All() {
		if state.IsOneOff(v.Spec) {
			w.Fatalf("job %s remains", store.NameOf(v))
		}
	}
	for r := range s.ResourcesOf(state.DeployFilesKind) {
		w.Fatalf("%s remains", r.Id)
	}
	w.restorer.checkEnded()
}

func (w *nightWorld) checkNothingStopped() {
	for _, name := range []string{"db", "web", "worker"} {
		if len(w.containersOf(name)) == 0 {
			w.Fatalf("service %s stays stopped", name)
		}
	}
}

// checkCommand checks that the owner's command has had the last word. It may fail only with an image that cannot serve.
// If it has failed in a night with a harmful fault, the owner runs it again.
func (w *nightWorld) checkCommand(command nightFault, worst harm) {
	if worst != harmless && w.deployOf(w.command).GetOutcome() != skep.StackDeploy_SUCCEEDED {
		w.note("%s again", command.name)
		command.strike(w)
		w.calm()
	}
	c := w.command
	if !c.hasWon() && w.canServe(c.image) {
		w.Fatalf("the owner's command has not won: %v", w.deployOf(c))
	}
	if u := w.update(); c.options.Rollback && u.GetRevision() > w.tonight.revision {
		w.triedIn[u.Images["web"]] = "the owner's rollback"
	}
	if w.deployOf(c).GetOperation() == skep.StackDeploy_STOP {
		w.start()
		w.calm()
	}
	// An ordinary deploy watches its tasks for seconds.
	if w.deployOf(c).GetOutcome() == skep.StackDeploy_SUCCEEDED && w.releases[c.image].lasts {
		w.deployFix()
		w.calm()
	}
}

func (w *nightWorld) canServe(image string) bool {
	r := w.releases[image]
	return image == "" || !r.isBad() && !w.database().writes[migration+r.schema]
}

func (w *nightWorld) deployOf(c *ownersCommand) *skep.StackDeploy {
	d, _ := collection.Deploys().Get(w.Store.Read(), state.DeployID(shop, c.options.Record.Id))
	return d
}

// checkOutcomeOfNight checks that the project is no worse off than the worst fault excuses, if no owner has stepped in.
func (w *nightWorld) checkOutcomeOfNight(worst harm) {
	offered := w.tonight.offered
	r := w.releases[offered]
	if offered != "" && worst == harmless && w.update().GetImages()["web"] != offered {
		w.Fatalf("no update has tried %s", shortImage(offered))
	}
	if offered != "" && !r.isBad() {
		if autoupdate.Find(autoupdate.Rejected(w.Store.Read(), shop), offered[len(followedTag+"@"):]) != nil {
			w.Fatalf("the good image %s is rejected", shortImage(offered))
		}
		if worst == harmless && !w.runsEverywhere(offered) {
			w.Fatalf("the good image %s is not deployed", shortImage(offered))
		}
	}
	hasMigrated := r.schema > w.releases[w.tonight.image].schema
	mayHaveServed := r.lasts || w.publishesPort
	excused := r.isBad() && hasMigrated && (mayHaveServed || worst >= needsOwner)
	if !excused && !w.siteWorks() {
		w.Fatalf("the site is down without need")
	}
}

// siteWorks gives a site that is restarting some time, and reports whether it then answers and will go on.
func (w *nightWorld) siteWorks() bool {
	serves := func() bool { return w.status() == http.StatusOK }
	for waited := 0; !serves() && waited < 12; waited++ {
		w.quiet = quietTicks
		w.tick()
	}
	for t := range w.containersOf("web") { // a paused update may run another image than its spec has
		if w.releases[t.Spec.GetContainer().Image].isBad() {
			return false
		}
	}
	return serves()
}

// criticalProblems returns those of the project that a notification would report.
func (w *nightWorld) criticalProblems() []*skep.Problem {
	problems := healthreport.Evaluate(healthreport.Facts{Now: w.Now(), Snapshot: w.Store.Read()}).Problems
	return slices.DeleteFunc(problems, func(p *skep.Problem) bool {
		isOfProject := p.ServiceId != "" || p.Id == problem.AutoUpdate.ID(shop)
		return !isOfProject || p.Severity < skep.Problem_CRITICAL || p.CausedBy != ""
	})
}

var rollbackAdvice = regexp.MustCompile(`'swarmctl stack rollback (--with-data )?--to (\d+) shop'`)

// followAdvice runs the command that a critical problem names, which has to repair the site.
func (w *nightWorld) followAdvice() {
	w.Wait(time.Hour)
	w.calm()
	problems := w.criticalProblems()
	advice := rollbackAdvice.FindStringSubmatch(fmt.Sprint(problems))
	if advice == nil {
		w.Fatalf("the site is down, and no critical problem names the command: %v", problems)
	}
	w.note("the owner runs %s", advice[0])
	number, err := strconv.ParseUint(advice[2], 10, 64)
	w.must(err)
	w.rollBackTo(number, advice[1] != "")
	w.calm()
	if !w.siteWorks() {
		w.Fatalf("%s has not repaired the site", advice[0])
	}
}
