package verdict

import (
	"cmp"
	"time"

	"skep/api/skep"
)

// Row is a row of the table. Of several, the greatest decides.
type Row int

// The rows, from the best to the worst.
const (
	Unchecked            Row = iota // no answer that counts
	Works                           // below 400, or 401 or 429
	ProvesLittle                    // any other status, where no good answer is expected
	Maintenance                     // 503, as before
	NewMaintenance                  // a new 503
	NamedPageUnavailable            // a new 503 for a page that the user has named
	NoAnswer
	NoPort       // the task listens nowhere
	OtherPort    // it listens only where the proxy does not connect
	Unexpected   // any other status, where a good answer is expected
	BadGateway   // 502, as when a web server starts before the application behind it
	ServerError  // 500
	NoRoute      // 504, or Traefik's own 404 or 503
	Loopback     // the site's port is open only on loopback
	OtherNetwork // it is open only on a network that the proxy lacks
)

type rule struct {
	// limit is how long the row must last to be final. The site is then broken, or else passes.
	limit  time.Duration
	broken bool
	// mayBeStart is set if a task that is still starting can look like this.
	mayBeStart bool
}

func (r Row) rule() rule {
	switch r {
	case Unchecked, Works, ProvesLittle, Maintenance:
		return rule{}
	case NewMaintenance:
		return rule{limit: UnavailableLimit}
	case NamedPageUnavailable:
		return rule{limit: UnavailableLimit, broken: true, mayBeStart: true}
	case NoAnswer, NoPort, OtherPort, Unexpected, BadGateway:
		return rule{limit: ErrorLimit, broken: true, mayBeStart: true}
	default:
		return rule{limit: ErrorLimit, broken: true}
	}
}

// Fails reports whether the site is broken if the row lasts.
func (r Row) Fails() bool { return r.rule().broken }

// Good reports whether the application serves its visitors, as far as the check can tell.
func (r Row) Good() bool { return r == Works || r == ProvesLittle }

// Request describes the request of a site.
type Request struct {
	// Sum tells different requests apart.
	Sum uint32
	// Named is set if the user has named the page, and Routed if that page is also requested through the proxy.
	Named, Routed bool
}

// Evidence is what one check has found out about a site.
type Evidence struct {
	Request Request
	// Task and Proxy are the answers on the two ways. Each is nil if no request was sent.
	Task, Proxy *skep.SiteAnswer
	// Port is NoPort, OtherPort, Loopback or OtherNetwork if the site's port is known to be closed.
	Port Row
	// Baseline is nil if the site has not worked.
	Baseline *skep.SiteBaseline
	// ProxyMustAnswer is set unless a closed connection can mean that the proxy wants a client certificate.
	ProxyMustAnswer bool
}

// Finding is a row with the answer that has led to it.
type Finding struct {
	Row    Row
	Answer *skep.SiteAnswer
	// Direct is set if it comes from the task, and not through the proxy.
	Direct bool
	// Named is set if the user has named the page.
	Named bool
}

// Judge applies the table to both ways, and returns the finding that decides.
func Judge(e Evidence) Finding {
	route, app := e.byProxy(), e.byTask()
	switch {
	case e.Port.Fails() && (e.taskCounts() || route.Row.Fails()):
		return Finding{Row: e.Port, Answer: e.Proxy, Direct: true, Named: e.Request.Named}
	case e.taskCounts() && app.Row > route.Row:
		return app
	case route.Row == ProvesLittle && e.Request.Named && app.Row == Works: // the proxy was asked for another page
		return app
	case e.NeedsTask() && app.Row.Fails() && !route.Row.Fails():
		return Finding{Row: Unchecked, Answer: e.Task, Direct: true}
	}
	return route
}

// NeedsTask reports whether the proxy's answer says nothing about the application, or about the page that the user has named.
func (e Evidence) NeedsTask() bool {
	unroutedPage := e.Request.Named && !e.Request.Routed
	return e.byProxy().Row == Unchecked || Denied(e.Proxy) || unroutedPage
}

// TaskBroke reports whether the application itself has answered well before, and now fails.
func (e Evidence) TaskBroke() bool {
	return e.Baseline.GetTaskStatus() != 0 && e.byTask().Row.Fails()
}

// taskCounts is false for a working site whose task gave no good answer, because it may need the headers of a middleware.
func (e Evidence) taskCounts() bool {
	if e.Baseline.GetTaskStatus() != 0 {
		return true
	}
	newPage := e.Request.Named && e.Request.Sum != e.Baseline.GetRequest()
	return e.NeedsTask() && (e.Baseline == nil || newPage)
}

func (e Evidence) byTask() Finding {
	return Finding{Row: e.rowOf(e.Task, e.Baseline.GetTaskStatus(), e.Request.Named), Answer: e.Task, Direct: true, Named: e.Request.Named}
}

func (e Evidence) byProxy() Finding {
	f := Finding{Answer: e.Proxy, Named: e.Request.Named}
	switch fault := e.Proxy.GetFault(); {
	case fault == skep.SiteFault_SITE_FAULT_REFUSED && !e.ProxyMustAnswer:
		f.Row = Unchecked
	case fault == skep.SiteFault_SITE_FAULT_REFUSED, fault == skep.SiteFault_SITE_FAULT_TIMEOUT:
		f.Row = NoAnswer
	case fault == skep.SiteFault_SITE_FAULT_BAD_GATEWAY:
		f.Row = BadGateway
	case fault != skep.SiteFault_SITE_FAULT_NONE:
		f.Row = NoRoute
	case Denied(e.Proxy):
		f.Row = Works
	default:
		f.Row = e.rowOf(e.Proxy, e.Baseline.GetProxyStatus(), e.Request.Routed)
	}
	return f
}

// rowOf is the table for the application's answer on one way. The first case that matches decides.
func (e Evidence) rowOf(a *skep.SiteAnswer, before uint32, named bool) Row {
	answeredWell := classOf(before).succeeds() && e.Baseline.GetRequest() == e.Request.Sum
	switch c := classOf(a.GetStatus()); {
	case a == nil:
		return Unchecked
	case c.succeeds(), c == challenge:
		return Works
	case c == none:
		return NoAnswer
	case c == unavailable && classOf(before) == unavailable:
		return Maintenance
	case c == unavailable && named:
		return NamedPageUnavailable
	case c == unavailable:
		return NewMaintenance
	case c == serverError:
		return ServerError
	case c == badGateway:
		return BadGateway
	case c == gatewayTimeout:
		return NoRoute
	case named, answeredWell:
		return Unexpected
	}
	return ProvesLittle
}

// NewBaseline returns the answers with which later ones are compared, or nil if the site does not work.
func (e Evidence) NewBaseline() *skep.SiteBaseline {
	e.Baseline = &skep.SiteBaseline{TaskStatus: e.Task.GetStatus(), ProxyStatus: e.Proxy.GetStatus(), Request: e.Request.Sum}
	if e.byTask().Row.Fails() {
		e.Baseline.TaskStatus = 0
	}
	if e.byProxy().Row.Fails() || e.Baseline.TaskStatus+e.Baseline.ProxyStatus == 0 {
		return nil
	}
	return e.Baseline
}

// RenewedBaseline is NewBaseline for a site that was last found to work. A missing answer is no evidence, so that way
// keeps its status from the earlier baseline, which may be nil.
func (e Evidence) RenewedBaseline(earlier *skep.SiteBaseline) *skep.SiteBaseline {
	if !Responded(e.Task) {
		e.Task = &skep.SiteAnswer{Status: earlier.GetTaskStatus()}
	}
	if e.Proxy != nil && e.Proxy.Fault != skep.SiteFault_SITE_FAULT_TIMEOUT {
		return e.NewBaseline()
	}
	e.Baseline = earlier
	if e.TaskBroke() {
		return nil
	}
	e.Proxy = nil
	if ProxyResponded(earlier) {
		e.Proxy = &skep.SiteAnswer{Status: earlier.ProxyStatus}
	}
	return cmp.Or(e.NewBaseline(), ForAnyPage(nil))
}

// ForAnyPage returns a copy of a baseline that expects a good answer only for a named page. b may be nil.
func ForAnyPage(b *skep.SiteBaseline) *skep.SiteBaseline {
	return &skep.SiteBaseline{TaskStatus: b.GetTaskStatus(), ProxyStatus: b.GetProxyStatus()}
}

// WithoutProxy returns a copy of a baseline that expects no answer of a proxy.
func WithoutProxy(b *skep.SiteBaseline) *skep.SiteBaseline {
	return &skep.SiteBaseline{TaskStatus: b.GetTaskStatus(), Request: b.GetRequest()}
}

// Stored returns the fault with which health reports f, and the status that belongs to it.
func (f Finding) Stored() (_ skep.SiteFault, status uint32) {
	switch {
	case !f.Row.Fails():
		return skep.SiteFault_SITE_FAULT_NONE, 0
	case f.Row == ServerError:
		return skep.SiteFault_SITE_FAULT_SERVER_ERROR, 0
	case f.Row == Unexpected, f.Row == NamedPageUnavailable:
		return skep.SiteFault_SITE_FAULT_UNEXPECTED_STATUS, f.Answer.GetStatus()
	case f.Row == NoAnswer:
		return cmp.Or(f.Answer.GetFault(), skep.SiteFault_SITE_FAULT_TIMEOUT), 0
	}
	return cmp.Or(f.Answer.GetFault(), skep.SiteFault_SITE_FAULT_BAD_GATEWAY), 0
}
