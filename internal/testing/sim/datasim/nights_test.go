package datasim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sites/sitehold"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

var releases = map[string]release{
	"good":                 {schema: 1},
	"crashes":              {crashes: true},
	"migrates and crashes": {schema: 1, crashes: true},
	"migrates and errs":    {schema: 1, errs: true},
	"serves and crashes":   {schema: 1, lasts: true},
}

// simulateNights runs a script in a new world, and returns its log and its violation, if any.
func simulateNights(t *testing.T, seed uint64, script func(*nightWorld)) (log string, err error) {
	t.Helper()
	synctest.Test(t, func(*testing.T) {
		w := newNightWorld(seed)
		defer func() {
			w.backupRuns.resign()
			log = w.log.String()
			switch reason := recover().(type) {
			case nil:
			case violation:
				err = fmt.Errorf("%w\n\n%s\nupdate: %v\nrollback: %v\n%s", reason.error, log, w.update(), w.rollback(), w.Text())
			default:
				panic(reason)
			}
		}()
		script(w)
	})
	return log, err
}

// TestSeedsWithAFaultAtEachStepOfANight follows that night with a calm one, in which the tag names the same image. It tries
// every pair of a step and a fault with 500 seeds, and a share of them with fewer.
func TestSeedsWithAFaultAtEachStepOfANight(t *testing.T) {
	t.Parallel()
	const seedsForAll = 500
	for name, r := range releases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var from, to int
			spend := func(t *testing.T, strikes ...strike) error {
				t.Helper()
				_, err := simulateNights(t, 1, func(w *nightWorld) {
					w.open()
					w.publish(r)
					from, to = w.spendNight(strikes...)
					w.spendNight()
				})
				return err
			}
			if err := spend(t); err != nil {
				t.Fatal(err)
			}
			if name == "migrates and crashes" { // the steps before the deploy are the same for all
				from = 0
			}
			var strikes []strike
			for step := from; step <= to; step++ {
				for _, fault := range nightFaults {
					strikes = append(strikes, strike{fault: fault, step: step})
				}
			}
			rand.New(rand.NewPCG(*first, 0)).Shuffle(len(strikes), func(i, j int) { strikes[i], strikes[j] = strikes[j], strikes[i] })
			for _, s := range strikes[:uint64(len(strikes))*min(*seeds, seedsForAll)/seedsForAll] {
				t.Run(fmt.Sprint(s.fault.name, " at step ", s.step), func(t *testing.T) {
					if err := spend(t, s); err != nil {
						t.Error(err)
					}
				})
			}
		})
	}
}

// spendRandomNights draws the project, and for each night the image and up to three faults, of which one may be the owner's.
func (w *nightWorld) spendRandomNights() {
	const nights, maxStep = 4, 35
	w.publishesPort = w.rand.IntN(5) == 0
	w.open()
	for range nights {
		if w.rand.IntN(5) > 0 {
			w.publish(releases[pick(w.world, slices.Sorted(maps.Keys(releases))...)])
		}
		var strikes []strike
		for range w.rand.IntN(4) {
			s := strike{fault: pick(w.world, nightFaults...), step: w.rand.IntN(maxStep)}
			if s.fault.harm != ownerIntervenes || !slices.ContainsFunc(strikes, func(o strike) bool { return o.fault.harm == ownerIntervenes }) {
				strikes = append(strikes, s)
			}
		}
		w.spendNight(strikes...)
	}
}

// TestSeedsWithNights takes one seed in five, because each has four nights.
func TestSeedsWithNights(t *testing.T) {
	t.Parallel()
	for seed := *first; seed < *first+*seeds; seed += 5 {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			if _, err := simulateNights(t, seed, (*nightWorld).spendRandomNights); err != nil {
				t.Errorf("%v\nto repeat it: go test ./internal/testing/sim/datasim -run TestSeedsWithNights -first %d -seeds 1", err, seed)
			}
		})
	}
}

// TestHardNights has cases that a run with few seeds would miss.
func TestHardNights(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ release, fault, when string }{
		"a site that is booting gets no update":  {"migrates and errs", "the power fails", ""},
		"no pull outlasts the update":            {"good", "the database's machine fails for a while", "PREPARING"},
		"an outage is no fault of the image":     {"good", "the site's machine reboots slowly", "DEPLOYING"},
		"an outage in the watch causes no undo":  {"good", "the site's machine reboots slowly", "DEPLOYING PENDING held=false"},
		"a reboot does not count as watching":    {"serves and crashes", "the power fails", "DEPLOYING PENDING held=false"},
		"the return waits for its machine":       {"migrates and crashes", "the site's machine reboots slowly", "EXCHANGING"},
		"a rollback that fails gets the command": {"migrates and crashes", "the owner rolls back", "RETURNING"},
		"a stop right after the undo stays":      {"migrates and errs", "the owner stops the project", "DEPLOYING"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log, err := simulateNights(t, 1, func(w *nightWorld) {
				w.open()
				w.publish(releases[test.release])
				w.spendNight(strike{fault: faultNamed(test.fault), when: test.when})
			})
			if err != nil || !strings.Contains(log, test.fault) {
				t.Errorf("the fault has not struck, or a check has failed: %v", err)
			}
		})
	}
}

func TestNightsAreDeterministic(t *testing.T) {
	t.Parallel()
	script := func(w *nightWorld) {
		w.open()
		w.publish(releases["migrates and crashes"])
		w.spendNight(
			strike{fault: faultNamed("the leader changes"), when: "backup FIRST"},
			strike{fault: faultNamed("the leader dies after its next transaction"), when: "SAVING"},
		)
		w.note("%v", w.Store.Read().Version())
	}
	once, _ := simulateNights(t, 1, script)
	if again, err := simulateNights(t, 1, script); err != nil || again != once {
		t.Errorf("%v\nthe first run:\n%s\nthe second:\n%s", err, once, again)
	}
}

func faultNamed(name string) nightFault {
	return nightFaults[slices.IndexFunc(nightFaults, func(f nightFault) bool { return f.name == name })]
}

// editUpdate returns a defect that changes the record of the update.
func editUpdate(edit func(*nightWorld, *skep.UnattendedUpdate)) func(*nightWorld) {
	return func(w *nightWorld) {
		u := w.update()
		if u == nil {
			return
		}
		if edit(w, u); !proto.Equal(u, w.update()) {
			w.Do(w, func(tx *store.Tx) error { return collection.UnattendedUpdates().Put(tx, u) })
		}
	}
}

func forgetTheFailure(_ *nightWorld, u *skep.UnattendedUpdate) { u.ImageFailed = false }

func leaveTheWorkerRunning(_ *nightWorld, u *skep.UnattendedUpdate) {
	if u.Phase == skep.UnattendedUpdate_PREPARING {
		u.Stopped, u.Draft.Unattended.Deferred = []string{"web"}, nil
	}
}

func forgetWhatWasStopped(_ *nightWorld, u *skep.UnattendedUpdate) {
	if u.Phase == skep.UnattendedUpdate_DEPLOYING {
		u.Stopped = nil
	}
}

func nameNoCommand(_ *nightWorld, u *skep.UnattendedUpdate) { u.Command = "" }

func keepTheHold(w *nightWorld) {
	if u := w.update(); u.GetPhase() == skep.UnattendedUpdate_ENDED {
		w.Do(w, func(tx *store.Tx) error { return sitehold.Begin(tx, shop, u.Id, []string{"web"}, tx.Now()) })
	}
}

func startTheWorkerAgain(w *nightWorld) {
	if v, _ := w.Store.Read().Services.Named("worker"); w.update().GetPhase() == skep.UnattendedUpdate_ENDED && state.StackStopped(v.Spec) {
		v = model.Shallow(v)
		v.Spec = state.WithStackStopped(v.Spec, false)
		w.Do(w, func(tx *store.Tx) error { return tx.Update(v) })
	}
}

// TestChecksOfNightsCatchDefects keeps the checks strict: each defect must fail by the check that is meant for it.
func TestChecksOfNightsCatchDefects(t *testing.T) {
	t.Parallel()
	stop := strike{fault: faultNamed("the owner stops the project"), when: "HOLDING"}
	for name, test := range map[string]struct {
		defect  func(*nightWorld)
		release string
		strikes []strike
		want    string
	}{
		"a failed image is forgotten":   {editUpdate(forgetTheFailure), "crashes", nil, "again, after"},
		"a writer is left running":      {editUpdate(leaveTheWorkerRunning), "migrates and crashes", nil, "is lost"},
		"a service is left stopped":     {editUpdate(forgetWhatWasStopped), "crashes", nil, "stays stopped"},
		"the hold is not released":      {keepTheHold, "crashes", nil, "still held"},
		"the problem lacks a command":   {editUpdate(nameNoCommand), "serves and crashes", nil, "no critical problem names the command"},
		"an update overrules the owner": {startTheWorkerAgain, "good", []strike{stop}, "has not won"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := simulateNights(t, 1, func(w *nightWorld) {
				w.open()
				w.defect = test.defect
				w.publish(releases[test.release])
				w.spendNight(test.strikes...)
				w.spendNight()
			})
			if found, _, _ := strings.Cut(fmt.Sprint(err), "\n"); !strings.Contains(found, test.want) {
				t.Errorf("no check reported %q; the result was %v", test.want, err)
			}
		})
	}
}
