package site

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/swarmds"
)

// AskTask requests some sites of svc from a task, and returns the answers by host. There are none if its node is unpaired
// or too old to send them. judgedID is the task's ID if the answers decide about it, so that a late one counts, or else "".
func (svc Service) AskTask(
	ctx context.Context, s *store.Snapshot, ask swarmds.Ask, to *api.Task, sites []Site, judgedID string,
) (map[string]*skep.SiteAnswer, error) {
	return svc.askTask(ctx, s, ask, to, sites, judgedID, verdict.RequestTimeout)
}

// AskTaskWithin is [Service.AskTask] for requests that the node abandons after a timeout.
func (svc Service) AskTaskWithin(
	ctx context.Context, s *store.Snapshot, ask swarmds.Ask, to *api.Task, sites []Site, timeout time.Duration,
) (map[string]*skep.SiteAnswer, error) {
	return svc.askTask(ctx, s, ask, to, sites, "", timeout)
}

func (svc Service) askTask(
	ctx context.Context, s *store.Snapshot, ask swarmds.Ask, to *api.Task, sites []Site, judgedID string, timeout time.Duration,
) (map[string]*skep.SiteAnswer, error) {
	node, _ := s.Nodes.Get(to.GetNodeId())
	machine, requests := pair.MachineOf(s.Nodes.Get, node), svc.DirectRequests(s, to, sites)
	if !machine.Paired() || len(requests) == 0 {
		return nil, nil
	}
	for _, r := range requests {
		r.JudgedTaskId = judgedID
		r.FollowRedirects = true
	}
	ctx, cancel := context.WithTimeout(ctx, verdict.SilenceLimit)
	defer cancel()
	request := &skep.NodeRequestSites{ProxyTaskId: to.GetId(), Requests: requests, Timeout: durationpb.New(timeout), Direct: true}
	reply, err := ask(ctx, machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_RequestSites{RequestSites: request}})
	answers := reply.GetSiteAnswers()
	if !answers.GetDirect() || len(answers.Answers) != len(requests) {
		return nil, err
	}
	byHost := map[string]*skep.SiteAnswer{}
	for i, r := range requests {
		byHost[r.Host] = answers.Answers[i]
	}
	return byHost, nil
}

// DirectRequests returns what a proxy would send to a task for some sites of svc. The task may be of an earlier version,
// or of another service, and have other ports in its labels.
func (svc Service) DirectRequests(s *store.Snapshot, to *api.Task, sites []Site) (requests []*skep.SiteRequest) {
	if len(sites) == 0 || RunsTraefik(svc.GetSpec().GetTask()) {
		return nil
	}
	var proxy Proxy // one outside the swarm is taken to have the usual entry points
	if proxies := svc.Proxies(s, Proxies(s)); len(proxies) > 0 {
		proxy = proxies[0]
	}
	own := settingsOf(to.GetServiceAnnotations().GetLabels())
	for _, st := range sites[:min(len(sites), maxListed)] {
		if servers := svc.labels.serversOf(st); len(servers) > 0 {
			request := proxy.Request(st)
			request.Path = svc.labels.forwardedPath(st)
			request.ForwardedFrom = cmp.Or(request.ForwardedFrom, request.EntryPoints[0])
			if svc.BehindTLS(s, proxy, st) {
				request.ForwardedFrom.Tls = true
			}
			request.EntryPoints = append(own.serversOf(st), servers...)
			requests = append(requests, request)
		}
	}
	return requests
}

// forwardedPath returns the path of a site after the middlewares in the labels that strip, add or replace a fixed part.
func (s settings) forwardedPath(st Site) string {
	path, middlewares := st.routedPath(), s.sections("http.middlewares.")
	if st.Check != "" && st.Check != path {
		return st.Check
	}
	for reference := range strings.SplitSeq(st.routers[0]["middlewares"], ",") {
		middleware := middlewares[localName(reference)]
		for prefix := range strings.SplitSeq(middleware["stripprefix.prefixes"], ",") {
			if rest, found := strings.CutPrefix(path, strings.TrimSpace(prefix)); found {
				path = "/" + strings.TrimPrefix(rest, "/")
				break
			}
		}
		path = cmp.Or(middleware["replacepath.path"], middleware["addprefix.prefix"]+path)
	}
	return path
}

// GetsEveryPath reports whether, by the labels of all services, every request for the host of a site reaches svc unchanged.
func (svc Service) GetsEveryPath(s *store.Snapshot, st Site) bool {
	if svc.labels.mayRewritePaths(st) {
		return false
	}
	for other := range s.Services.All() {
		if settingsOf(other.GetSpec().GetAnnotations().GetLabels()).mayRouteByPath(st.Host) {
			return false
		}
	}
	return true
}

// mayRewritePaths reports whether a site has a middleware that changes paths, or one that is declared elsewhere.
func (s settings) mayRewritePaths(st Site) bool {
	middlewares := s.sections("http.middlewares.")
	for _, router := range st.routers {
		for reference := range strings.SplitSeq(router["middlewares"], ",") {
			if strings.TrimSpace(reference) == "" {
				continue
			}
			middleware, isDeclared := middlewares[localName(reference)]
			if !isDeclared || slices.ContainsFunc(pathMiddlewares, middleware.enables) {
				return true
			}
		}
	}
	return false
}

// pathMiddlewares are the kinds of middleware that can change the path of a request.
var pathMiddlewares = []string{"stripprefix", "stripprefixregex", "addprefix", "replacepath", "replacepathregex", "chain", "plugin"}

// mayRouteByPath reports whether a router looks at the path, and may accept a host.
func (s settings) mayRouteByPath(host string) bool {
	for _, router := range s.sections("http.routers.") {
		rule := strings.ToLower(router["rule"])
		isForOtherHosts := strings.Contains(rule, "host(") && !strings.Contains(rule, host)
		if pathMatcher.MatchString(rule) && !isForOtherHosts {
			return true
		}
	}
	return false
}

var pathMatcher = regexp.MustCompile(`\bpath(prefix|regexp)?\s*\(`)

// serversOf returns the ports of a task to which the labels send the requests for a host.
func (s settings) serversOf(wanted Site) (servers []*skep.EntryPoint) {
	sites := s.sites()
	i := slices.IndexFunc(sites, func(st Site) bool { return st.Host == wanted.Host })
	if i < 0 {
		return nil
	}
	for _, router := range sites[i].routers {
		service := s.serviceOf("http", router)
		if port, _ := strconv.ParseUint(service["loadbalancer.server.port"], 10, 16); port != 0 {
			servers = append(servers, &skep.EntryPoint{Port: uint32(port), Tls: service["loadbalancer.server.scheme"] == "https"})
		}
	}
	return servers
}

// SitesOf returns the sites in the labels of a spec, which may be nil.
func SitesOf(spec *api.ServiceSpec) []Site {
	return settingsOf(spec.GetAnnotations().GetLabels()).sites()
}

// ShareSite reports whether two specs have a site with the same host and path.
func ShareSite(a, b *api.ServiceSpec) bool {
	return slices.ContainsFunc(SitesOf(a), func(st Site) bool { return st.isServedBy(b) })
}

func (st Site) isServedBy(spec *api.ServiceSpec) bool {
	return slices.ContainsFunc(SitesOf(spec), func(other Site) bool { return st.Host == other.Host && st.Path == other.Path })
}

// OnlyThroughTaskList reports whether visitors reach only those tasks of svc that Traefik is told of. Published ports and
// virtual IPs lead to every task that has started, and any service on the same network could be another proxy.
func (svc Service) OnlyThroughTaskList(s *store.Snapshot) bool {
	spec := svc.GetSpec()
	published := len(spec.GetEndpoint().GetPorts()) > 0 || spec.GetTask().GetContainer().GetLabels()[state.LoopbackPortsLabel] != ""
	if published || RoutedToVirtualIP(spec) {
		return false
	}
	own := networksOf(s, svc.Service)
	for other := range s.Services.All() {
		neighbour := other.GetId() != svc.GetId() && len(common(own, networksOf(s, other))) > 0
		if neighbour && !RunsTraefik(other.GetSpec().GetTask()) {
			return false
		}
	}
	return !slices.Contains(own, "host")
}
