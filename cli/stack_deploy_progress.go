package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
)

// poll updates the status of the written services. Its step is reached once there is more to
// write, or nothing left to wait for.
func (d *stackDeployment) poll(ctx context.Context) (step, error) {
	var written []*api.Service
	for _, s := range d.services {
		if s.written != nil {
			written = append(written, s.written)
		}
	}
	statuses, err := d.conn.convergence(ctx, written...)
	if err != nil {
		return step{}, err
	}
	for _, s := range d.services {
		if s.written == nil || s.failed {
			continue
		}
		s.status = statuses[s.written.Id]
		if s.step, err = s.waiter.step(time.Now(), s.status); err != nil {
			if err := d.fail(s, err); err != nil {
				return step{}, err
			}
		}
	}
	switch {
	case !d.stalled():
		d.stalledSince = time.Time{}
	case d.stalledSince.IsZero():
		d.stalledSince = time.Now()
	case d.failure != nil && time.Since(d.stalledSince) >= stallGrace:
		return step{}, d.failure
	}
	return d.progress(), nil
}

// stalled reports whether no service can make progress until something changes in the swarm.
func (d *stackDeployment) stalled() bool {
	progressing := func(s *stackService) bool {
		return s.predecessor != "" || (s.written != nil && !s.failed && !s.settled() && !s.stalled())
	}
	return len(d.ready()) == 0 && !slices.ContainsFunc(d.services, progressing)
}

func (s *stackService) stalled() bool {
	freesResourcesSoon := (s.waiter.job && s.status.GetRunning() > 0) || s.step.delayed
	return s.status.GetState() == skep.ServiceConvergence_STALLED && s.status.Starting == 0 && !freesResourcesSoon
}

// settled reports whether s has converged and, if another service waits for that, completed.
func (s *stackService) settled() bool {
	return s.step.reached && (!s.awaitedToComplete || s.meets(compose.Completed))
}

// fail records the failure of a service, and returns it if the deployment cannot go on.
func (d *stackDeployment) fail(s *stackService, cause error) error {
	required, optional := false, false
	for _, other := range d.services {
		for _, dependency := range other.DependsOn {
			if dependency.Service == s.name && other.written == nil {
				required, optional = required || !dependency.Optional, optional || dependency.Optional
			}
		}
	}
	failure := &serviceFailure{s, cause}
	// The first line has the cause; the rest is advice.
	s.step.text, _, _ = strings.Cut(strings.TrimPrefix(cause.Error(), s.waiter.kind+" "+s.name+" "), "\n")
	// A service that was failing already must not keep the others from being deployed, which may repair it.
	if required || s.changedByFiles() && !optional && !d.flags.detach {
		return failure
	}
	s.failed = true
	if d.failure == nil && !d.flags.detach {
		d.failure = failure
	}
	return nil
}

func (d *stackDeployment) progress() step {
	p := step{all: len(d.services), reached: d.finished() || len(d.ready()) > 0}
	for _, s := range d.services {
		p.delayed = p.delayed || (s.step.delayed && !s.failed)
		part := d.partOf(s)
		p.parts = append(p.parts, part)
		if part.finished {
			p.done++
		}
	}
	p.text = fmt.Sprintf("%d/%d services", p.done, p.all)
	return p
}

func (d *stackDeployment) partOf(s *stackService) part {
	if s.written != nil {
		return part{name: s.name, text: s.step.text, finished: !s.failed && s.settled()}
	}
	if unmet := d.unmet(s); unmet != nil {
		return part{name: s.name, text: fmt.Sprintf("waits for %s (%s)", unmet.Service, unmet.Condition)}
	}
	if s.predecessor != "" {
		return part{name: s.name, text: "waits for " + s.predecessor + " to stop"}
	}
	return part{name: s.name, text: "is ready to be deployed", brief: true}
}
