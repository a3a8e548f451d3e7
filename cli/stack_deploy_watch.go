package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/stack/deploy"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

const (
	// minPatience is the least time for which a watch waits for a manager. An election takes about two seconds.
	minPatience = 10 * time.Second
	// failoverPatience replaces it if there are several servers. It takes about 20 seconds to get past a silent one.
	failoverPatience = time.Minute
)

// deployWatch prints the progress of a stack's deploys.
type deployWatch struct {
	*app
	stack    string
	flags    waitFlags
	reporter reporter
	progress step // the last that was reported
	// began is when the command's timeout began. Unless that timeout is the watch's own, it moves with every answer.
	began      time.Time
	ownTimeout bool
	omissions  string
	logs       logBudget
	// everyday is set for a project command, which began at commandBegan and has named the selected services, if any.
	everyday     bool
	commandBegan time.Time
	selected     []string
	// backedUp is set once the stack has been saved for this deploy.
	backedUp bool
	// waitingSince is when the leader first made the deploy wait, or nil.
	waitingSince *timestamppb.Timestamp
	// local is set if this command runs the deploy.
	local *localDeploy
}

func (a *app) newDeployWatch(stack string, flags waitFlags) *deployWatch {
	return &deployWatch{app: a, stack: stack, flags: flags, reporter: a.poller.reporter(stack, flags), began: time.Now()}
}

func (c *connection) deploys() (skep.DeploysClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewDeploysClient(retryingConn{conn, c.notices}), nil
}

// await polls through any manager. The deploy has its own deadline, so the timeout is for the managers to answer.
func (w *deployWatch) await(ctx context.Context, poll func(context.Context) (step, error)) error {
	o := operation{
		name: w.stack, what: "stack " + w.stack + " to converge", see: "swarmctl stack wait " + w.stack,
		flags: w.flags, began: &w.began, reporter: w.reporter, interval: deploy.Interval,
		poll: func(ctx context.Context) (s step, err error) {
			err = w.conn.withFailover(ctx, func() error {
				s, err = poll(ctx)
				return err
			})
			if err == nil && !w.ownTimeout {
				w.began = time.Now()
			}
			return s, err
		},
	}
	if !w.ownTimeout {
		o.flags.timeout = max(o.flags.timeout, minPatience)
		if w.conn.hasAlternatives {
			o.flags.timeout = max(o.flags.timeout, failoverPatience)
		}
	}
	if w.local != nil {
		o.see = "swarmctl stack ps " + w.stack
	}
	return w.poller.await(ctx, o)
}

// list returns the stack's deploys, or the one with an ID.
func (w *deployWatch) list(ctx context.Context, id string) ([]*skep.StackDeploy, error) {
	records, err := w.conn.deploys()
	if err != nil {
		return nil, err
	}
	r, err := records.ListDeploys(ctx, &skep.ListDeploysRequest{Stack: w.stack, Id: id})
	return r.GetDeploys(), err
}

func (w *deployWatch) get(ctx context.Context, id string) (*skep.StackDeploy, error) {
	if w.local != nil {
		return w.local.advance(ctx, id)
	}
	var found []*skep.StackDeploy
	err := w.conn.promptly(ctx, func(ctx context.Context) (err error) {
		found, err = w.list(ctx, id)
		return err
	})
	if err == nil && len(found) == 0 {
		err = exitf(ExitNotFound, "the deploy is gone: stack %s was removed, or the swarm was restored", w.stack)
	}
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

// watch prints what a deploy does until over is true of it. It returns its last known state, which may be nil.
func (w *deployWatch) watch(ctx context.Context, id string, over func(*skep.StackDeploy) bool) (d *skep.StackDeploy, _ error) {
	printedLogs := map[string]string{} // by service
	hasNewLog := func(s *skep.DeployedService) bool {
		return s.Log != "" && s.Log != printedLogs[s.Name] && !w.flags.quiet
	}
	hasNews := func(printed int) bool { return len(d.Changes) > printed || slices.ContainsFunc(d.Services, hasNewLog) }
	for printed := -1; ; printed = len(d.Changes) {
		err := w.await(ctx, func(ctx context.Context) (step, error) {
			latest, err := w.get(ctx, id)
			if err != nil {
				return step{}, err
			}
			d = latest
			news := hasNews(printed) // they come before their progress
			if s := progressOf(d); !news && !slices.ContainsFunc(s.parts, func(p part) bool { return p.text == "" }) {
				w.progress = s
			}
			w.progress.delayed = d.PausedAt != nil
			if d.PausedAt != nil && !w.flags.defaultTimeout() {
				w.ownTimeout = true // the command follows another's deploy, and its own timeout must not pause
			}
			if !w.ownTimeout || d.Deadline.AsTime().Before(w.began.Add(w.flags.timeout)) {
				w.progress.timeout = d.Deadline.AsTime()
			}
			w.progress.reached = news || over(d)
			return w.progress, nil
		})
		if err != nil || !hasNews(printed) {
			return d, err
		}
		if printed < 0 {
			w.introduce(d)
		}
		for _, c := range d.Changes[max(printed, 0):] {
			_, done := actionWords(c.Action)
			doing, _ := operationWords(d.Operation)
			w.say("%s %s %s%s", cmp.Or(doing, done), c.Kind, c.Name, changeEffects(&skep.StackChange{Version: c.Version}))
		}
		for _, s := range d.Services {
			if hasNewLog(s) {
				printedLogs[s.Name] = s.Log
				w.sayLog(s)
			}
		}
	}
}

// sayLog prints the latest log lines of a service that holds up the deploy.
func (w *deployWatch) sayLog(s *skep.DeployedService) {
	excerpt := s.Log
	if !isTerminal(w.Out) {
		excerpt = w.logs.take(s.Name, excerpt)
	}
	if excerpt != "" {
		w.sayLines(excerpt)
	}
}

func (w *deployWatch) introduce(d *skep.StackDeploy) {
	if d.Undoes != "" {
		w.say("Rolling stack %s back to %s", w.stack, deployclient.RestoredState(d.Restores))
	}
	if d.Revision != 0 {
		w.say("Deploying revision %d", d.Revision)
	}
}

// announce reports a deploy that the command does not wait for.
func (w *deployWatch) announce(ctx context.Context, id string) error {
	return w.await(ctx, func(ctx context.Context) (step, error) {
		d, err := w.get(ctx, id)
		if err == nil {
			w.introduce(d)
			w.say("The leader runs the deploy. For its outcome, run 'swarmctl stack wait %s'.", w.stack)
		}
		return step{reached: true}, err
	})
}

func progressOf(d *skep.StackDeploy) step {
	var s step
	for _, service := range d.Services {
		if unwatched := service.Written && service.Id == ""; unwatched {
			continue
		}
		s.parts, s.all = append(s.parts, partOf(service)), s.all+1
		if service.Finished {
			s.done++
		}
	}
	s.text = fmt.Sprintf("%d/%d services", s.done, s.all)
	return s
}

func partOf(s *skep.DeployedService) part {
	return part{name: s.Name, text: s.Text, finished: s.Finished, brief: s.Ready, wait: waitOf(s.Wait)}
}

// say prints a line, unless the output is reserved for JSON.
func (w *deployWatch) say(format string, args ...any) {
	if w.format != "json" {
		fmt.Fprintln(w.Out, escape.Line(fmt.Sprintf(format, args...)))
	}
}

func (w *deployWatch) sayLines(text string) {
	for line := range strings.SplitSeq(text, "\n") {
		w.say("%s", line)
	}
}
