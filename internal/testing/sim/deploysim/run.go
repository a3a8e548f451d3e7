package deploysim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/deploy/deployserver"
	"skep/internal/state"
	"skep/store/collection"
)

// scenario is a deploy and the state that it starts from.
type scenario struct {
	*world
	rand *rand.Rand
	// working holds what each service last had that worked, or else what it has.
	working files
	before  files
	request request
}

func newScenario(seed uint64) *scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	return &scenario{world: newWorld(randomShape(r)), rand: r}
}

// prepare deploys a release that works, and sometimes another that may not.
func (s *scenario) prepare() {
	good := s.release(s.rand, files{}, 1, 0)
	s.submit(request{files: good})
	s.finish()
	s.working = maps.Clone(good)
	edited := good
	if s.rand.IntN(3) == 0 {
		edited = s.release(s.rand, good, 2, 2)
		s.submit(request{files: edited, prune: true})
		s.finish()
		s.idle(time.Minute)
	}
	s.before = s.present(s.Store.Read())
	maps.DeleteFunc(s.working, func(name string, _ service) bool { return s.before[name] == service{} })
	for name, v := range s.before {
		if works(v.image) || s.working[name].image == "" {
			s.working[name] = v
		}
	}
	s.request = request{files: s.release(s.rand, edited, 3, 4), atomic: s.rand.IntN(3) > 0, prune: s.rand.IntN(2) == 0}
	if s.request.prune && s.rand.IntN(2) == 0 {
		s.request.files.rename(s.rand, 3)
	}
}

func (s *scenario) idle(d time.Duration) {
	for end := s.Now().Add(d); s.Now().Before(end); {
		s.step()
	}
}

func (s *scenario) record(id string) *skep.StackDeploy {
	d, _ := collection.Deploys().Get(s.Store.Read(), state.DeployID(stackName, id))
	return d
}

// try runs f and returns its violation, with the events that led to it.
func (s *scenario) try(f func()) (err error) {
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case violation:
			err = fmt.Errorf("%w\n\n%s\n%s", reason.error, s.log.String(), s.Text())
		default:
			err = fmt.Errorf("panic: %v\n%s", reason, debug.Stack())
		}
	}()
	f()
	return nil
}

// Run simulates a deploy with random deaths and one other event.
func Run(seed uint64) error {
	s := newScenario(seed)
	return s.try(func() {
		s.prepare()
		deaths := rand.New(rand.NewPCG(seed, 1))
		s.dies = func() bool { return deaths.IntN(6) == 0 }
		s.request.impatient = s.rand.IntN(8) == 0
		id := s.submit(s.request)
		s.idle(time.Duration(s.rand.IntN(20)) * time.Second)
		if s.rand.IntN(2) == 0 {
			s.note("drain")
			s.Draw(s, "node n1 availability=drain")
		}
		switch event := s.rand.IntN(8); {
		case id == "":
			s.finish()
			s.expect(s.before, s.names, "a deploy that was never stored")
		case event < 3:
			s.secondDeploy(id)
		case event == 3:
			s.cancel(id)
		case event == 4:
			s.fix(id)
		case event == 5:
			s.restore()
		default:
			s.finish()
			s.checkUndisturbed(id)
		}
	})
}

// RunEveryDeath runs a deploy once for each of its transactions, and kills the leader before that one.
func RunEveryDeath(seed uint64) error {
	var outcome skep.StackDeploy_Outcome
	var specs files
	for fatal, transactions := 0, 1; fatal <= transactions; fatal++ {
		s := newScenario(seed)
		err := s.try(func() {
			s.prepare()
			n := 0
			s.dies = func() bool { n++; return n == fatal }
			id := s.submit(s.request)
			s.finish()
			s.checkUndisturbed(id)
			s.idle(time.Minute)
			if fatal == 0 {
				transactions, outcome, specs = n, s.record(id).Outcome, s.present(s.Store.Read())
			}
			if got := s.record(id).Outcome; got != outcome {
				s.Fatalf("the outcome is %s, and %s without the death", got, outcome)
			}
			// How far a plain deploy gets before a failure depends on the time that each service takes.
			switch {
			case outcome == skep.StackDeploy_SUCCEEDED:
				s.expect(specs, s.names, "a run without the death")
			case s.request.atomic && maps.Equal(s.working, s.before):
				s.expect(specs, s.withoutRepaired(specs), "a run without the death")
			}
		})
		if err != nil {
			return fmt.Errorf("death before transaction %d: %w", fatal, err)
		}
	}
	return nil
}

// mayStayRepaired reports whether a service has never worked, and may refuse to go back by its own failure action.
func (s *scenario) mayStayRepaired(name string) bool {
	return s.before[name] != service{} && !works(s.working[name].image) && s.updates[name].FailureAction == api.UpdateConfig_ROLLBACK
}

// withoutRepaired returns the names of the services, except those that have stayed repaired in only one of this run
// and another. That depends on whether the repair was running when the undo began.
func (s *scenario) withoutRepaired(other files) []string {
	present := s.present(s.Store.Read())
	return slices.DeleteFunc(slices.Clone(s.names), func(name string) bool {
		old, repair, both := s.before[name], s.request.files[name], [2]service{present[name], other[name]}
		return s.mayStayRepaired(name) && works(repair.image) && (both == [2]service{old, repair} || both == [2]service{repair, old})
	})
}

func (s *scenario) expect(want files, names []string, after string) {
	present := s.present(s.Store.Read())
	for _, name := range names {
		if present[name] != want[name] {
			s.Fatalf("%s is %v, want %v as after %s", name, present[name], want[name], after)
		}
	}
}

func (s *scenario) checkUndisturbed(id string) {
	if d := s.record(id); s.request.files.work() && d.Outcome != skep.StackDeploy_SUCCEEDED {
		s.Fatalf("%s has only working images, but is %s: %s", id, d.Outcome, d.Cause)
	}
	s.checkAtomic(s.request, "")
}

// checkAtomic checks that the stack is wholly as a request wants it, or wholly as before. It ignores one service.
func (s *scenario) checkAtomic(r request, except string) {
	if !r.atomic {
		return
	}
	present := s.present(s.Store.Read())
	var notNew, notOld string
	for _, name := range s.names {
		want, declared := r.files[name]
		now, old := present[name], s.before[name]
		if name == except {
			continue
		}
		if (declared || r.prune) && now != want || declared && want.image != old.image && !works(want.image) {
			notNew = name
		}
		// A rollback does not create a job, which would run it. The last working spec may have been scaled since.
		jobStaysRemoved := name == jobName && now == service{}
		if now != old && !jobStaysRemoved && !s.mayStayRepaired(name) && (works(old.image) || now.image != s.working[name].image) {
			notOld = name
		}
	}
	if notNew != "" && notOld != "" {
		s.Fatalf("an atomic deploy has left %s as %v, which is not new, and %s as %v, which is not as before",
			notNew, present[notNew], notOld, present[notOld])
	}
}

func (s *scenario) secondDeploy(first string) {
	second := request{files: s.request.files, atomic: s.rand.IntN(4) > 0, prune: s.request.prune}
	if s.rand.IntN(4) > 0 {
		second.files, second.prune = s.release(s.rand, s.request.files, 4, 4), true
	}
	id := s.submit(second)
	inherits := s.record(first).Outcome == skep.StackDeploy_SUPERSEDED || id == first
	s.finish()
	if d := s.record(id); inherits && id != first && second.files.work() && d.Outcome != skep.StackDeploy_SUCCEEDED {
		s.Fatalf("%s has only working images, but is %s: %s", id, d.Outcome, d.Cause)
	}
	if inherits && s.record(id).Options.Atomic && (id != first || second.atomic) {
		s.checkAtomic(second, "")
	}
}

func (s *scenario) cancel(id string) {
	s.sendCancel(id)
	s.finish()
	s.checkAtomic(s.request, "")
}

func (s *scenario) sendCancel(id string) {
	s.note("cancel")
	for {
		_, err := s.leader.CancelDeploy(s.mortal(), &skep.CancelDeployRequest{Stack: stackName, Id: id})
		if !s.recoverFrom(err) {
			return
		}
	}
}

// fix has a colleague give a service an image of their own.
func (s *scenario) fix(id string) {
	name := []string{"db", "api", "web", "worker"}[s.rand.IntN(4)]
	v, exists := s.Store.Read().Services.Named(name)
	if !exists {
		s.finish()
		s.checkUndisturbed(id)
		return
	}
	s.note("a colleague fixes %s", name)
	spec := proto.CloneOf(v.Spec)
	spec.Task.GetContainer().Image = goodImage + ":fix"
	_, err := s.control.UpdateService(context.Background(), &api.UpdateServiceRequest{ServiceId: v.Id, ServiceVersion: v.Meta.Version, Spec: spec})
	s.must(err)
	s.finish()
	s.expect(files{name: settingsOf(spec)}, []string{name}, "the fix")
	// The colleague's version may need a service that the deploy would have pruned, so that one stays.
	s.request.prune = s.request.prune && s.record(id).Outcome != skep.StackDeploy_CONFLICT
	s.checkAtomic(s.request, name)
}

func (s *scenario) restore() {
	s.note("restore")
	s.must(deployserver.CloseDeploys(context.Background(), s.Store))
	s.elect()
	s.dies = func() bool { return false }
	written := s.Store.Read().Services
	for s.step() {
		s.Fatalf("a deploy runs after a restore")
	}
	for v := range s.Store.Read().Services.All() {
		if old, _ := written.Get(v.Id); settingsOf(old.GetSpec()) != settingsOf(v.Spec) && v.GetUpdateStatus().GetState() < api.UpdateStatus_ROLLBACK_STARTED {
			s.Fatalf("%s was written after a restore", v.Id)
		}
	}
	s.finish()
}
