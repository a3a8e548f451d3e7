package datasim

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/history"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file has what can happen during a night: faults, and the owner's commands.

// harm is the worst that a fault excuses.
type harm int

const (
	harmless        harm = iota // the night ends as it would have
	postpones                   // the update may not happen
	needsOwner                  // data that a bad image has migrated may also stay
	ownerIntervenes             // the owner decides what runs
)

type nightFault struct {
	name   string
	harm   harm
	strike func(*nightWorld)
}

const (
	rebootTime = time.Minute
	outageTime = 15 * time.Minute // longer than the timeout of a deploy
	moment     = 5 * time.Second
	allNight   = 12 * time.Hour
)

var nightFaults = []nightFault{
	{"the leader changes", harmless, func(w *nightWorld) { w.elect() }},
	{"the leader dies after its next transaction", harmless, func(w *nightWorld) {
		transactions := 0
		w.dies = func() bool { transactions++; return transactions == 2 }
	}},
	{"the site's machine reboots slowly", needsOwner, func(w *nightWorld) {
		w.shutDown(w.b)
		w.later(outageTime, func() { w.power(w.b, true) })
	}},
	{"the database's machine fails for a while", needsOwner, func(w *nightWorld) {
		w.power(w.a, false)
		w.later(outageTime, func() { w.power(w.a, true) })
	}},
	{"every machine reboots", needsOwner, func(w *nightWorld) {
		w.shutDown(w.a)
		w.shutDown(w.b)
		w.boot()
	}},
	{"the power fails", needsOwner, func(w *nightWorld) {
		crashAll(w.a)
		crashAll(w.b)
		w.boot()
	}},
	{"the storage fails for a moment", needsOwner, func(w *nightWorld) { w.failFor(moment, &w.storageFails) }},
	{"the storage fails all night", needsOwner, func(w *nightWorld) { w.failFor(allNight, &w.storageFails) }},
	{"the registry fails all night", postpones, func(w *nightWorld) { w.failFor(allNight, &w.registryFails) }},
	{"the owner deploys a fixed image", ownerIntervenes, (*nightWorld).deployFix},
	{"the owner deploys a new setting", ownerIntervenes, (*nightWorld).deploySetting},
	{"the owner rolls back", ownerIntervenes, func(w *nightWorld) { w.rollBackTo(w.tonight.revision, false) }},
	{"the owner rolls back with the data", ownerIntervenes, func(w *nightWorld) { w.rollBackTo(w.tonight.revision, true) }},
	{"the owner stops the project", ownerIntervenes, (*nightWorld).stop},
}

func (w *nightWorld) failFor(d time.Duration, fails *bool) {
	*fails = true
	w.later(d, func() { *fails = false })
}

// shutDown turns a machine off after its swarmd has told the leader so.
func (w *nightWorld) shutDown(m *machine) {
	for t := range w.Store.Read().TasksOn(m.id) {
		toldToRun := model.Wanted(t.DesiredState) && t.DesiredState >= api.TaskState_RUNNING
		if toldToRun && !model.Terminal(t.Status.State) {
			t = model.Shallow(t)
			state.SetStopped(t, state.Stop{Code: state.StopEngineRestarted})
			w.Do(w, func(tx *store.Tx) error { return tx.Update(t) })
		}
	}
	w.power(m, false)
}

// boot starts the machines of a swarm that has had no leader meanwhile.
func (w *nightWorld) boot() {
	w.Wait(rebootTime)
	w.power(w.a, true)
	w.power(w.b, true)
	w.elect()
}

// ownersCommand is a command that the owner repeats until the leader accepts it.
type ownersCommand struct {
	// options are those of its deploy.
	options *skep.StackOptions
	try     func() (accepted bool)
	// hasWon reports whether the project is as the command has asked. It is called in the morning.
	hasWon   func() bool
	accepted bool
	// image is what the command gives the application.
	image string
}

func (c *ownersCommand) isPending() bool { return c != nil && !c.accepted }

func (w *nightWorld) repeatCommand() {
	if c := w.command; c.isPending() && c.try() {
		c.accepted, w.quiet = true, 0
		w.note("the leader accepts the owner's command")
	}
}

// newCommand makes the owner's next command, with the limit that swarmctl has by default.
func (w *nightWorld) newCommand(restores uint64) *ownersCommand {
	w.command = &ownersCommand{options: w.options(restores)}
	w.command.options.Deploy.Timeout = durationpb.New(10 * time.Minute)
	return w.command
}

// runsEverywhere reports whether all services of the application have an image.
func (w *nightWorld) runsEverywhere(image string) bool {
	return w.imageOf("web") == image && w.imageOf("worker") == image
}

// deployFix is 'up --pull always' after the publisher has released a good image.
func (w *nightWorld) deployFix() {
	w.publish(release{schema: 1})
	c := w.newCommand(0)
	c.image, c.options.Deploy.Up = w.tagged, true
	c.try = func() bool { return w.submitParts(c.options, w.project(c.image)) == "" }
	c.hasWon = func() bool { return w.runsEverywhere(c.image) }
}

// deploySetting is a plain 'up', which keeps the images, after an edit of the worker's environment.
func (w *nightWorld) deploySetting() {
	c := w.newCommand(0)
	c.options.Deploy.Up = true
	setting := "DEPLOY=" + c.options.Record.Id
	c.try = func() bool {
		parts := w.project(followedTag)
		for _, part := range parts {
			service := part.GetService()
			name, container := service.Spec.Annotations.Name, service.Spec.Task.GetContainer()
			if container.Image == followedTag {
				container.Image = cmp.Or(w.imageOf(name), w.imageOf("web")) // a rollback with data removes the job
				service.KeptImage = &skep.KeptImage{Tag: followedTag, Seen: container.Image}
			}
			if name == "worker" {
				container.Env = []string{setting}
			}
		}
		accepted := w.submitParts(c.options, parts) == ""
		c.image = parts[2].GetService().Spec.Task.GetContainer().Image
		return accepted
	}
	c.hasWon = func() bool {
		worker, _ := w.Store.Read().Services.Named("worker")
		return slices.Contains(worker.Spec.Task.GetContainer().Env, setting)
	}
}

func (w *nightWorld) stop() {
	c := w.newCommand(0)
	c.try = func() bool { return w.operateAs(c, skep.StackDeploy_STOP) }
	c.hasWon = func() bool { return w.running() == "" }
}

func (w *nightWorld) start() {
	c := w.newCommand(0)
	c.try = func() bool { return w.operateAs(c, skep.StackDeploy_START) }
}

func (w *nightWorld) operateAs(c *ownersCommand, operation skep.StackDeploy_Operation) bool {
	_, err := w.server.Leader.OperateStack(context.Background(),
		&skep.OperateStackRequest{Stack: shop, Id: c.options.Record.Id, Operation: operation, Options: c.options.Deploy})
	return w.accepts(err)
}

// accepts reports whether a request has succeeded. A refusal must ask the owner to wait, unless a fault lasts.
func (w *nightWorld) accepts(err error) bool {
	if model.KindOf(err) == model.Conflict || err != nil && len(w.repairs) > 0 {
		return false
	}
	w.must(err)
	return true
}

// rollBackTo is 'stack rollback --to', with or without --with-data.
func (w *nightWorld) rollBackTo(number uint64, withData bool) {
	c := w.newCommand(number)
	c.hasWon = func() bool { return w.runsEverywhere(c.image) }
	c.try = func() bool {
		revision := &revisionStream{}
		w.must((&history.Server{Store: w.Store, Now: w.Now}).ReadRevision(&skep.ReadStackRevisionRequest{Stack: shop, Number: number}, revision))
		parts := revision.parts[1:] // after the options
		for _, part := range parts {
			service := part.GetService()
			name := service.Spec.Annotations.Name
			// swarmctl derives these from the dependencies.
			service.AwaitedToComplete, service.Stage = name == "setup", map[string]uint32{"setup": 1, "worker": 1, "web": 2}[name]
			if name == "web" {
				c.image = service.Spec.Task.GetContainer().Image
			}
		}
		if !withData {
			return w.submitParts(c.options, parts) == ""
		}
		return w.startDataRollback(c.options, parts)
	}
}

func (w *nightWorld) startDataRollback(options *skep.StackOptions, parts []*skep.StackPart) (accepted bool) {
	plan, err := w.server.Leader.PlanDataRollback(context.Background(), &skep.PlanDataRollbackRequest{Stack: shop, Revision: options.Record.Restores})
	if !w.accepts(err) {
		return false
	}
	r, err := apply.RequestOf(options, parts)
	w.must(err)
	_, err = w.server.Leader.StartDataRollback(context.Background(), r, plan, nil)
	w.noteRestores()
	return w.accepts(err)
}

// revisionStream has the method of a server stream that ReadRevision uses.
type revisionStream struct {
	grpc.ServerStream
	parts []*skep.StackPart
}

func (s *revisionStream) Send(part *skep.StackPart) error {
	s.parts = append(s.parts, part)
	return nil
}
