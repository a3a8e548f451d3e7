package readiness

import (
	"cmp"
	"context"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
)

// requestSites returns the worst finding on the candidate's sites, or nil if its node does not reply. The row is
// Unchecked if the old task gives no good answer either, or if the node cannot send the request. served keeps the good
// answers of the old task by host, so that one failure of that task does not let a broken one pass.
func (w *Watcher) requestSites(ctx context.Context, c candidate, served map[string]*skep.SiteBaseline) *verdict.Finding {
	answers, err := c.server.AskTask(ctx, c.s, w.Ask, c.task, c.server.Sites, c.task.GetId())
	if err != nil {
		return nil
	}
	var worst verdict.Finding
	for _, st := range c.server.Sites {
		e := verdict.Evidence{Request: st.Request(), Task: answers[st.Host]}
		if e.Task == nil {
			continue
		}
		e.GetsEveryPath = e.Task.Target != nil && c.server.GetsEveryPath(c.s, st)
		if verdict.Judge(e).Row != verdict.Works || e.Task.GetTarget() != nil {
			e.Baseline = w.baseline(ctx, c, st, served)
		}
		if e.Baseline != nil && st.Check == "" && c.goesBack() { // an earlier version may lack the page
			e.Baseline = verdict.ForAnyPage(e.Baseline)
		}
		if f := verdict.Judge(e); f.Row >= worst.Row {
			worst = verdict.Finding{Row: f.Row, Answer: cmp.Or(f.Answer, e.Task), Direct: true, Named: f.Named, Redirected: f.Redirected}
		}
	}
	return &worst
}

// baseline returns what the old version answers, or what it answered when the deploy began. It is nil if neither is known.
func (w *Watcher) baseline(ctx context.Context, c candidate, st site.Site, served map[string]*skep.SiteBaseline) *skep.SiteBaseline {
	old := c.predecessor()
	if old == nil || served[st.Host] != nil {
		return cmp.Or(served[st.Host], c.baselineOfDeploy(st))
	}
	incomparable := &skep.SiteBaseline{Request: st.Request().Sum}
	st.Check = state.SiteCheckPath(&api.ServiceSpec{Annotations: old.GetServiceAnnotations()})
	answers, err := c.server.AskTask(ctx, c.s, w.Ask, old, []site.Site{st}, "")
	if err != nil {
		return c.baselineOfDeploy(st) // the silence of the old task's node excuses nothing
	}
	e := verdict.Evidence{Request: st.Request(), Task: answers[st.Host]}
	switch row := verdict.Judge(e).Row; {
	case row.Good():
		served[st.Host] = e.NewBaseline()
	case row == verdict.NoAnswer: // nor does a slow answer
		return cmp.Or(c.baselineOfDeploy(st), incomparable)
	}
	return cmp.Or(e.NewBaseline(), incomparable)
}

func (c candidate) goesBack() bool { return c.deploy().GetRollback() || model.RollingBack(c.service) }

func (c candidate) baselineOfDeploy(st site.Site) *skep.SiteBaseline {
	for _, awaited := range c.deploy().GetSites() {
		if awaited.Service == c.server.Name() && awaited.Host == st.Host {
			return awaited.Baseline
		}
	}
	return nil
}

// rowOf returns the row of the verdict's table that a reading has for a wait.
func (c candidate) rowOf(w state.Wait, r reading) verdict.Row {
	if w.For != state.ForPort {
		return r.row()
	}
	if r.sockets == nil || !c.isServer {
		return verdict.Unchecked
	}
	closed := c.server.ClosedPorts(c.task, r.sockets, site.Proxies(c.s))
	for _, st := range c.server.Sites {
		row := c.server.PortRow(st, closed)
		wrongAddress := row == verdict.Loopback || row == verdict.OtherNetwork
		if wrongAddress || row == verdict.OtherPort && c.opensNewPort(r.sockets) {
			return row
		}
	}
	return verdict.Unchecked // any other closed port has the limit for a start
}

// opensNewPort reports whether the task listens where neither its routes nor its previous version say. A port that it
// has always had, such as that of its metrics, may open long before the site's.
func (c candidate) opensNewPort(sockets *skep.TaskSockets) bool {
	if state.NetworkOwner(c.task) != "" { // the port may be that of its owner, or of another guest
		return false
	}
	d := c.lastDeploy()
	usual := c.partOf(d).GetUsualPorts()
	if len(usual) == 0 || d.Outcome == skep.StackDeploy_SUCCEEDED {
		return false
	}
	return slices.ContainsFunc(site.FixedPorts(sockets.GetListening()), func(port uint32) bool {
		return !slices.Contains(usual, port) && !slices.Contains(c.server.RoutedPorts, port)
	})
}

func (r reading) row() verdict.Row {
	if r.answer == nil {
		return verdict.Unchecked
	}
	return r.answer.Row
}
