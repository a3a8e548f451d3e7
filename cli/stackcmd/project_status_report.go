package stackcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/health/problem"
	"skep/internal/health/status"
	"skep/internal/service/describe"
	"skep/internal/sites/site"
	"skep/model"
)

// statusReport is what the caller's role may see of a stack or, if stack is empty, of the swarm.
type statusReport struct {
	*command.App
	control  api.ControlClient
	stack    string
	services []*api.Service
	selected bool // the user has named the services
	tasks    []*api.Task

	statuses   map[string]*skep.ServiceConvergence
	sites      map[string][]*skep.CheckedSite // by the name of their service
	problems   []*skep.Problem
	histories  map[string]func() (*skep.ListStackRevisionsResponse, error) // by stack
	lastBackup string
	elsewhere  bool     // the rest of the swarm has problems
	unchecked  []string // what could not be seen, and why
}

// readHistories requests the histories of the report's stacks in the background, because each costs a round trip.
func (s *statusReport) readHistories(ctx context.Context, reading *sync.WaitGroup) {
	s.histories = map[string]func() (*skep.ListStackRevisionsResponse, error){}
	stacks := []string{s.stack}
	for _, v := range s.services {
		stacks = append(stacks, status.StackOf(v))
	}
	client := stackClient(s.App)
	for _, stack := range stacks {
		if stack == "" || s.histories[stack] != nil {
			continue
		}
		history := client.Facts(ctx, stack).History
		s.histories[stack] = history
		reading.Go(func() { _, _ = history() }) // the report prints the error
	}
}

func (s *statusReport) gather(ctx context.Context) (err error) {
	if s.statuses, err = s.Conn.ListedStatuses(ctx, s.services...); err != nil {
		return err
	}
	if s.stack != "" && slices.ContainsFunc(s.services, func(v *api.Service) bool { return len(site.Hosts(v.Spec)) > 0 }) {
		s.gatherSites(ctx) // first, so that health has forgotten the faults that have ended
	}
	s.check(ctx, "the health of the swarm", func(ctx context.Context) error {
		health, err := skep.NewInsightClient(s.Conn.GRPC).ClusterHealth(ctx, &skep.ClusterHealthRequest{Stack: s.stack})
		s.addProblems(slices.DeleteFunc(health.GetProblems(), s.isOutdated))
		return err
	})
	s.check(ctx, "the backups", s.gatherBackups)
	namesDownNode := slices.ContainsFunc(s.problems, isNodeDown)
	for _, v := range s.services {
		c := s.statuses[v.Id]
		lacksNode := v.Spec.GetGlobal() != nil && c.GetState() == skep.ServiceConvergence_UNKNOWN
		if namesDownNode && lacksNode {
			continue // each global service would repeat that problem
		}
		atWork := model.Job(v.Spec) && c.GetState() == skep.ServiceConvergence_PROGRESSING
		reported := slices.ContainsFunc(s.problems, func(p *skep.Problem) bool { return p.ServiceId == v.Id })
		if c.GetState() == skep.ServiceConvergence_CONVERGED || atWork || reported {
			continue
		}
		p := &skep.Problem{
			Severity: skep.Problem_WARNING, What: "service " + command.ServiceName(v) + " has not converged",
			Why: c.GetReason(), Next: "run 'swarmctl service explain " + command.ServiceName(v) + "'",
		}
		if c.GetState() == skep.ServiceConvergence_PROGRESSING && !c.Down {
			p.Severity = skep.Problem_NOTE
		}
		s.problems = append(s.problems, p)
	}
	s.explainNewerData(ctx)
	slices.SortStableFunc(s.problems, problem.WorstFirst)
	return ctx.Err()
}

// isOutdated reports whether health has a problem with sites that have just been checked again.
func (s *statusReport) isOutdated(p *skep.Problem) bool {
	return slices.ContainsFunc(s.services, func(v *api.Service) bool {
		return problem.AboutSite(p) && p.ServiceId == v.Id && len(s.sites[command.ServiceName(v)]) > 0
	})
}

// check makes a request that the role may deny, or that Docker's leader may lack.
func (s *statusReport) check(ctx context.Context, what string, request func(context.Context) error) {
	if err := s.Conn.Promptly(ctx, request); err != nil {
		s.unchecked = append(s.unchecked, what+": "+s.Conn.ErrorText(err))
	}
}

// addProblems keeps the problems that concern the report, and the absences of nodes that cause them.
func (s *statusReport) addProblems(problems []*skep.Problem) {
	causes := map[string]bool{}
	for _, p := range problems {
		if p.CausedBy != "" && s.concerns(p) {
			causes[p.CausedBy] = true
		}
	}
	for _, p := range problems {
		isRepeat := func(known *skep.Problem) bool { return known.Id == p.Id && known.What == p.What }
		isCause := causes[p.Id] && isSerious(p)
		if !s.concerns(p) && !isCause {
			s.elsewhere = s.elsewhere || isSerious(p)
		} else if !slices.ContainsFunc(s.problems, isRepeat) {
			s.problems = append(s.problems, p)
		}
	}
}

// concerns reports whether p belongs in the report. Of the notes, only those of its services and its stack do.
func (s *statusReport) concerns(p *skep.Problem) bool {
	switch {
	case p.ServiceId != "" && (s.stack == "" || s.statuses[p.ServiceId] != nil):
		return true
	case p.ServiceId != "":
		return isSerious(p) && p.Relation == skep.Problem_SHARED
	case p.Stack != "":
		return s.stack == "" || p.Stack == s.stack
	}
	return isSerious(p) && p.Relation != skep.Problem_UNRELATED
}

func isNodeDown(p *skep.Problem) bool {
	kind, known := problem.KindOf(p.Id)
	return known && kind == problem.NodeDown
}

func isSerious(p *skep.Problem) bool { return p.Severity >= skep.Problem_WARNING }

func (s *statusReport) gatherSites(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, siteCheckTimeout)
	defer cancel()
	r, err := skep.NewSiteChecksClient(s.Conn.GRPC).CheckSites(ctx, &skep.CheckSitesRequest{Stack: s.stack})
	s.addProblems(r.GetProblems())
	s.sites = map[string][]*skep.CheckedSite{}
	for _, checked := range r.GetSites() {
		s.sites[checked.Service] = append(s.sites[checked.Service], checked)
	}
	if err != nil {
		s.unchecked = append(s.unchecked, "whether the sites answer now: "+s.Conn.ErrorText(err))
	}
}

func (s *statusReport) gatherBackups(ctx context.Context) error {
	r, err := skep.NewDataBackupsClient(s.Conn.GRPC).ListBackups(ctx, &skep.ListBackupsRequest{})
	if err != nil {
		s.lastBackup = "unknown"
		return err
	}
	own := slices.DeleteFunc(r.Backups, func(b *skep.DataBackup) bool {
		uses := func(v *api.Service) bool { return slices.Contains(b.Services, command.ServiceName(v)) }
		return s.stack != "" && !slices.ContainsFunc(s.services, uses)
	})
	at, text := describe.LastBackup(own, r.Configured)
	s.lastBackup = strings.TrimPrefix(output.Age(time.Now(), at)+", "+text, ", ")
	return nil
}

// verdict says "no problems" only if everything was checked. The problems must be sorted.
func (s *statusReport) verdict() string {
	warnings := len(slices.DeleteFunc(slices.Clone(s.problems), func(p *skep.Problem) bool { return p.Severity == skep.Problem_NOTE }))
	stopped := slices.DeleteFunc(slices.Clone(s.services), func(v *api.Service) bool {
		return !s.statuses[v.Id].GetStopped() || status.ScaledToZero(v.Spec)
	})
	switch {
	case warnings == 1:
		return "1 problem"
	case warnings > 1:
		return fmt.Sprint(warnings, " problems")
	case len(s.problems) > 0:
		return "see the notes below"
	case len(stopped) > 0:
		return fmt.Sprintf("%d of %d services stopped", len(stopped), len(s.services))
	case len(s.unchecked) > 0:
		return "your services have converged, but not everything was checked"
	}
	return "no problems"
}
