package hostsettings

import (
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
)

// maxSteps bounds the tasks of one machine that take a step at a time. Its swarmd serves 16 requests at once, which
// include those of the site checks.
const maxSteps = 6

// steps runs the steps and the clean-up of one machine in goroutines. Only the machine's own goroutine calls its methods.
type steps struct {
	goroutines sync.WaitGroup

	// inProgress has the IDs of the tasks whose step has begun, until they are received from ended.
	inProgress map[string]bool
	ended      chan string
	// tried has each task as it was at its last step. It keeps a step that has changed nothing from being repeated at once.
	tried map[string]*api.Task

	// cleaning is the clean-up in progress, and cleaned the last one if that has succeeded. Both may be nil.
	cleaning, cleaned *skep.HostCleanup
	cleanupEnded      chan bool
	cleanupFailed     bool
}

func newSteps() *steps {
	return &steps{
		inProgress: map[string]bool{}, ended: make(chan string, maxSteps), tried: map[string]*api.Task{},
		cleanupEnded: make(chan bool, 1),
	}
}

// allowRepeats is called when time has passed or the swarm has changed.
func (s *steps) allowRepeats() {
	clear(s.tried)
	s.cleanupFailed = false
}

func (s *steps) mayBegin(t *api.Task) bool {
	if len(s.inProgress) == maxSteps || s.inProgress[t.GetId()] || s.tried[t.GetId()] == t {
		return false
	}
	// A clean-up would remove the container of a task that is newer than its list.
	return s.cleaning == nil || slices.Contains(s.cleaning.Live, t.GetId())
}

func (s *steps) begin(t *api.Task, step func()) {
	s.inProgress[t.GetId()] = true
	s.tried[t.GetId()] = t
	s.goroutines.Go(func() {
		step()
		s.ended <- t.GetId()
	})
}

func (s *steps) end(taskID string) { delete(s.inProgress, taskID) }

// tasks returns the IDs of those that have a step in progress.
func (s *steps) tasks() []string { return slices.Collect(maps.Keys(s.inProgress)) }

func (s *steps) mayCleanUp(cleanup *skep.HostCleanup) bool {
	return s.cleaning == nil && !s.cleanupFailed && !proto.Equal(cleanup, s.cleaned)
}

func (s *steps) beginCleanup(cleanup *skep.HostCleanup, send func() error) {
	s.cleaning = cleanup
	s.cleaned = nil
	s.goroutines.Go(func() { s.cleanupEnded <- send() == nil })
}

func (s *steps) endCleanup(succeeded bool) {
	if succeeded {
		s.cleaned = s.cleaning
	}
	s.cleaning = nil
	s.cleanupFailed = !succeeded
}
