package backupchoice_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/store/revision"
)

// version is what a revision runs. An image migrates the data to its own number as it starts, and refuses a higher one.
type version struct{ image, setting int }

func (v version) String() string { return fmt.Sprintf("v%d+%d", v.image, v.setting) }

// database is the data of the stack.
type database struct {
	schema int
	rows   []int
}

// backup is what was true when a run was made.
type backup struct {
	database
	ran               version
	revision          uint64
	afterFailedReturn bool
}

// life plays random events, and knows what they do to the data.
type life struct {
	*past
	// former gets the same revisions and backups, but none of the facts that release 0.11.0 lacks. Without those and
	// DefaultRevision, the choice is that of that release.
	former *past
	random *rand.Rand
	events []string

	// versions and backups are in the order of their numbers.
	versions []version
	backups  []backup
	data     database
	// replaced is what the last rollback with data has set aside, and replacedRevision goes with it.
	replaced          database
	replacedRevision  uint64
	lastGood          uint64
	afterFailedReturn bool
	// mustRefuse and mustReturn say what the last revision requires of the command without flags.
	mustRefuse, mustReturn bool
	seen                   map[string]int
}

func (l *life) current() version { return l.versions[len(l.versions)-1] }

func (l *life) fail(format string, args ...any) {
	l.t.Fatalf("after %s: %s", strings.Join(l.events, "; "), fmt.Sprintf(format, args...))
}

// do plays an event. former is the same as release 0.11.0 records it, or "" if that records nothing.
func (l *life) do(event, former string) {
	l.events = append(l.events, event)
	l.play(event)
	if former != "" {
		l.former.play(former)
	}
	l.former.now = l.now
}

// start gives the data to a version, and returns the words of its event.
func (l *life) start(v version, crashes bool) (words string, works bool) {
	works = !crashes && l.data.schema <= v.image
	if works || l.random.IntN(2) == 0 { // a crash may follow the migration
		l.data.schema = max(l.data.schema, v.image)
	}
	l.versions = append(l.versions, v)
	l.mustRefuse, l.mustReturn = false, false
	if !works {
		return v.String() + " failed", false
	}
	l.lastGood, l.afterFailedReturn = uint64(len(l.versions)), false
	return v.String(), true
}

func (l *life) deploy(v version) {
	if v == l.current() {
		return
	}
	if l.random.IntN(2) == 0 {
		l.backUp("backup update")
	}
	words, works := l.start(v, l.random.IntN(4) == 0)
	l.do("deploy "+words, "deploy "+words)
	if !works {
		l.rollBack(l.lastGood)
	}
}

func (l *life) rollBack(number uint64) {
	left, v := l.current(), l.versions[number-1]
	words, works := l.start(v, false)
	event := fmt.Sprintf("undo %d %s", number, words)
	l.do(event, event)
	l.afterFailedReturn = l.afterFailedReturn || !works
	if len(l.versions) <= revision.Kept { // later, the history may no longer show which image is the older one
		l.mustReturn, l.mustRefuse = v.image < left.image, v.image > left.image
	}
}

// backUp writes a new row, and saves the data.
func (l *life) backUp(event string) {
	l.data.rows = append(l.data.rows, len(l.backups))
	l.do(event, "backup")
	saved := database{l.data.schema, slices.Clone(l.data.rows)}
	l.backups = append(l.backups, backup{saved, l.current(), uint64(len(l.versions)), l.afterFailedReturn})
}

func (l *life) restore(run int, number uint64) {
	l.replaced, l.replacedRevision = l.data, uint64(len(l.versions))
	l.data = database{l.backups[run-1].schema, slices.Clone(l.backups[run-1].rows)}
	words, works := l.start(l.versions[number-1], false)
	l.do(fmt.Sprintf("restore %d %d %s", run, number, words), fmt.Sprintf("undo %d %s", number, words))
	l.afterFailedReturn = l.afterFailedReturn || !works
	l.mustRefuse = works
}

func (l *life) takeBack() {
	if l.replacedRevision == 0 {
		return
	}
	l.do("take-back", "")
	l.data = l.replaced
	l.rollBack(l.replacedRevision)
	l.replacedRevision = 0
}

func runOf(plan *skep.DataRollbackPlan) (run int) {
	_, _ = fmt.Sscanf(plan.GetBackup().GetSnapshotId(), "r%d", &run) // it is 0 without a plan
	return run
}

// check returns the run and the revision that the command without flags takes. The run is 0 if it changes nothing.
func (l *life) check() (run int, number uint64) {
	r, formerRequest := l.request(0, true), l.former.request(0, true)
	if r.GetRevision() != formerRequest.GetRevision() {
		l.fail("the default is revision %d, and was %d", r.GetRevision(), formerRequest.GetRevision())
	}
	if r == nil {
		return 0, 0
	}
	formerRequest.DefaultRevision = false
	formerPlan, _ := l.former.plan(formerRequest)
	plan, err := l.plan(r)
	if err != nil {
		l.checkRefusal(err, runOf(formerPlan))
		return 0, 0
	}
	l.seen["a plan"]++
	taken := l.backups[runOf(plan)-1]
	switch {
	case runOf(plan) != runOf(formerPlan):
		l.fail("it takes run %d instead of %d", runOf(plan), runOf(formerPlan))
	case l.revives(taken):
		l.fail("run %d has discarded rows", runOf(plan))
	case taken.ran != l.versions[r.Revision-1], taken.afterFailedReturn:
		l.fail("run %d is %+v, and does not fit revision %d", runOf(plan), taken, r.Revision)
	case l.mustRefuse:
		l.fail("it takes run %d", runOf(plan))
	}
	return runOf(plan), r.Revision
}

func (l *life) checkRefusal(err error, formerRun int) {
	if formerRun == 0 {
		return
	}
	revives := l.revives(l.backups[formerRun-1])
	for _, reason := range []string{"has discarded", "gone forward", "already been"} {
		if strings.Contains(err.Error(), reason) {
			l.seen[reason]++
		}
	}
	if !revives && (l.mustReturn || strings.Contains(err.Error(), "has discarded")) {
		l.fail("it should take run %d: %v", formerRun, err)
	}
}

func (l *life) revives(b backup) bool {
	return slices.ContainsFunc(b.rows, func(row int) bool { return !slices.Contains(l.data.rows, row) })
}

func (l *life) step() {
	run, number := l.check()
	recent := revision.List(l.Store.Read(), "shop")
	switch l.random.IntN(12) {
	case 0, 1:
		l.deploy(version{l.current().image + 1, l.current().setting})
	case 2:
		l.deploy(version{l.current().image, l.random.IntN(3)})
	case 3:
		l.deploy(l.versions[l.random.IntN(len(l.versions))])
	case 4:
		l.rollBack(recent[l.random.IntN(len(recent))].Number)
	case 5, 6:
		if run != 0 {
			l.restore(run, number)
		}
	case 7: // the user names a backup and its revision
		if chosen := l.random.IntN(len(l.backups)); l.request(l.backups[chosen].revision, true) != nil {
			l.restore(chosen+1, l.backups[chosen].revision)
		}
	case 8:
		l.takeBack()
	default:
		l.backUp("backup")
	}
}

func TestRandomHistories(t *testing.T) {
	t.Parallel()
	const seeds, steps = 40, 25
	seen := map[string]int{}
	for seed := range uint64(seeds) {
		const first = "deploy v1+0"
		l := &life{
			past: newPast(t, shopServices, first), former: newPast(t, shopServices, first), random: rand.New(rand.NewPCG(seed, 0)),
			events: []string{first}, versions: []version{{image: 1}}, data: database{schema: 1}, lastGood: 1, seen: seen,
		}
		l.backUp("backup")
		for range steps {
			l.step()
		}
	}
	if len(seen) != 4 {
		t.Errorf("the histories lack an outcome: %v", seen)
	}
	t.Log(seen)
}
