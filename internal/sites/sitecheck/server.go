package sitecheck

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
	"skep/store/swarmds"
)

// interval is the time between two checks of a service, and followUp the time while it is unsettled.
const interval, followUp = time.Minute, 10 * time.Second

// Config configures a Server. All fields are required.
type Config struct {
	Store *store.Store
	Ask   swarmds.Ask
	// Problems returns the problems that the health report has for some findings, which are keyed by service ID. With
	// restricted, they name nothing of the proxy's stack.
	Problems func(now time.Time, s *store.Snapshot, findings map[string]*skep.ServiceFindings, restricted bool) []*skep.Problem
	Now      func() time.Time
	Log      *slog.Logger
}

// Server runs the checks, and implements the SiteChecks service.
type Server struct {
	skep.UnimplementedSiteChecksServer
	cfg    Config
	memory memory
	// submissions are recorded by Run, because a user's request has no right to write the findings.
	submissions chan submission
	// recorded wakes the rounds, which may have to follow up.
	recorded chan struct{}
}

type submission struct {
	observations []*observation
	done         chan struct{}
}

// New returns a Server, which needs Run.
func New(cfg Config) *Server {
	return &Server{
		cfg: cfg, memory: memory{watches: map[string]*watch{}},
		submissions: make(chan submission), recorded: make(chan struct{}, 1),
	}
}

// Run checks the services until ctx is done. Only the leader runs it.
func (s *Server) Run(ctx context.Context) error {
	defer s.memory.keep(nil)
	var rounds sync.WaitGroup
	defer rounds.Wait()
	rounds.Go(func() { s.runRounds(ctx) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case next := <-s.submissions:
			if err := s.record(ctx, next.observations); err != nil && ctx.Err() == nil {
				s.cfg.Log.WarnContext(ctx, "failed to store the results of the site checks", slog.Any("error", err))
			}
			close(next.done)
			select {
			case s.recorded <- struct{}{}:
			default:
			}
		}
	}
}

func (s *Server) runRounds(ctx context.Context) {
	full := time.Now().Add(followUp) // the nodes have to find a new leader first
	for due := full; ; {
		select {
		case <-ctx.Done():
			return
		case <-s.recorded:
			if soon := time.Now().Add(followUp); soon.Before(due) && len(s.memory.unsettled()) > 0 {
				due = soon
			}
			continue
		case <-time.After(time.Until(due)):
		}
		everything, unsettled := !time.Now().Before(full), s.memory.unsettled()
		if everything {
			full = time.Now().Add(interval)
		}
		due = full
		snapshot := s.cfg.Store.Read()
		all := observationsOf(snapshot, func(svc site.Service) bool { return everything || unsettled[svc.GetId()] })
		s.readSockets(ctx, snapshot, s.memory.dueForSockets(all))
		s.requestSites(ctx, snapshot, atRest(all))
		s.submit(ctx, all)
	}
}

// atRest leaves out the services that are being updated or have no task. Each of those has a problem of its own.
func atRest(all []*observation) []*observation {
	return slices.DeleteFunc(slices.Clone(all), func(o *observation) bool { return len(o.tasksToRead()) == 0 })
}

// submit returns once the observations are recorded, or after a while if this manager no longer leads.
func (s *Server) submit(ctx context.Context, all []*observation) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	done := make(chan struct{})
	select {
	case s.submissions <- submission{all, done}:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// record stores what the observations change, and drops the services that are no longer checked.
func (s *Server) record(ctx context.Context, all []*observation) error {
	snapshot := s.cfg.Store.Read()
	stored := site.Stored(snapshot)
	findings := maps.Clone(stored)
	for _, o := range all {
		findings[o.GetId()] = s.memory.settle(stored[o.GetId()], o, s.cfg.Now())
	}
	checked := map[string]bool{}
	for _, svc := range site.Services(snapshot) {
		checked[svc.GetId()] = true
		f := cmp.Or(proto.CloneOf(findings[svc.GetId()]), &skep.ServiceFindings{})
		f.HostPorts = svc.PortHistory(snapshot, stored[svc.GetId()].GetHostPorts(), s.cfg.Now())
		findings[svc.GetId()] = f
	}
	s.memory.keep(checked)
	maps.DeleteFunc(findings, func(id string, f *skep.ServiceFindings) bool { return !checked[id] || proto.Size(f) == 0 })
	if maps.EqualFunc(findings, stored, func(a, b *skep.ServiceFindings) bool { return proto.Equal(a, b) }) {
		return nil
	}
	return s.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		if len(findings) > 0 {
			return collection.SiteFindings().Put(tx, &skep.SiteFindings{Services: findings})
		}
		_, err := collection.SiteFindings().Remove(tx, state.SiteFindingsKind)
		return err
	})
}

// ask returns nil if the node gives no reply. Other problems report a node that is down or too old.
func (s *Server) ask(ctx context.Context, m pair.Machine, request *skep.ManagerMessage) *skep.NodeMessage {
	reply, err := s.cfg.Ask(ctx, m, request)
	if err != nil {
		s.cfg.Log.DebugContext(ctx, "a node did not take part in the site checks",
			slog.String("node.id", m.Engine.GetId()), slog.Any("error", err))
	}
	return reply
}
