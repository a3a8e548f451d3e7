package sitecheck

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/health/siteprobe"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// tasksPerService is the number of tasks of a service whose sockets are read.
	tasksPerService = 5
	// nodeTimeout is how long a node may take to reply, besides the time of the sites.
	nodeTimeout = 10 * time.Second
)

// observation is what one check has found out about a service.
type observation struct {
	site.Service
	proxies []site.Proxy
	// began is when the check began, and later when it sent its requests.
	began time.Time

	// socketsRead is false if no node could tell. closed is nil if the tasks listen.
	socketsRead bool
	closed      *skep.ClosedPorts
	paused      bool
	// answers holds the sites that were checked, by host.
	answers map[string]answer
}

// answer is the answer of one proxy for a site.
type answer struct {
	*skep.SiteAnswer
	proxy         site.Proxy
	handshakeOnly bool
	// faultOn and certificateOn are the hostnames of a SiteFinding.
	faultOn, certificateOn []string
}

// fault counts a 500 only for a site that has worked, because some applications always give it to the check's request.
func (a answer) fault(worked bool) skep.SiteFault {
	if worked && a.GetStatus() == http.StatusInternalServerError {
		return skep.SiteFault_SITE_FAULT_SERVER_ERROR
	}
	return a.GetFault()
}

// observationsOf returns an empty observation of each service that is wanted.
func observationsOf(s *store.Snapshot, wanted func(site.Service) bool) []*observation {
	services := slices.DeleteFunc(site.Services(s), func(svc site.Service) bool { return !wanted(svc) })
	if len(services) == 0 {
		return nil
	}
	proxies := site.Proxies(s)
	all := make([]*observation, len(services))
	for i, svc := range services {
		all[i] = &observation{Service: svc, proxies: svc.Proxies(s, proxies), began: time.Now(), answers: map[string]answer{}}
	}
	return all
}

// tasksToRead is empty during an update, when old tasks run under the new labels.
func (o *observation) tasksToRead() []*api.Task {
	if model.Updating(o.Service.Service) {
		return nil
	}
	return o.Tasks[:min(len(o.Tasks), tasksPerService)]
}

// readSockets asks the nodes where the tasks listen.
func (s *Server) readSockets(ctx context.Context, snapshot *store.Snapshot, all []*observation) {
	var tasks []*api.Task
	for _, o := range all {
		tasks = append(tasks, o.tasksToRead()...)
	}
	replies := s.listSockets(ctx, snapshot, tasks)
	for _, o := range all {
		o.compareSockets(replies)
	}
}

// listSockets returns the replies by node ID.
func (s *Server) listSockets(ctx context.Context, snapshot *store.Snapshot, tasks []*api.Task) map[string]*skep.NodeSockets {
	byNode := map[string][]string{}
	for _, t := range tasks {
		byNode[t.GetNodeId()] = append(byNode[t.GetNodeId()], t.GetId())
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	var asking sync.WaitGroup
	var mu sync.Mutex
	replies := map[string]*skep.NodeSockets{}
	for nodeID, taskIDs := range byNode {
		node, _ := snapshot.Nodes.Get(nodeID)
		machine := pair.MachineOf(snapshot.Nodes.Get, node)
		if !machine.Paired() {
			continue
		}
		asking.Go(func() {
			request := &skep.ManagerMessage_ListSockets{ListSockets: &skep.NodeListSockets{TaskIds: taskIDs}}
			reply := s.ask(ctx, machine, &skep.ManagerMessage{Message: request})
			mu.Lock()
			defer mu.Unlock()
			replies[nodeID] = reply.GetSockets()
		})
	}
	asking.Wait()
	return replies
}

// compareSockets notes the closed ports of the oldest task that has any. replies is keyed by node ID.
func (o *observation) compareSockets(replies map[string]*skep.NodeSockets) {
	o.socketsRead, o.closed, o.paused = false, nil, false
	for _, t := range o.tasksToRead() {
		sockets, read := replies[t.GetNodeId()].GetTasks()[t.GetId()]
		switch {
		case sockets.GetPaused():
			o.paused = true
		case read && o.closed == nil:
			o.socketsRead = true
			o.closed = o.ClosedPorts(t, sockets, o.proxies)
		}
	}
}

// visit is the request for a site to one proxy task. Its answer is nil if the proxy's node gave none.
type visit struct {
	proxy   site.Proxy
	request *skep.SiteRequest
	answer  *skep.SiteAnswer
}

// requestSites requests the sites that are due. A backup pauses tasks, and an outage has a problem of its own.
func (s *Server) requestSites(ctx context.Context, all []*observation, siteTimeout time.Duration) {
	due := slices.DeleteFunc(slices.Clone(all), func(o *observation) bool { return len(o.tasksToRead()) == 0 || o.paused })
	s.visitSites(ctx, due, s.memory.visits, worstAnswer, siteTimeout)
}

// visitSites has the nodes of the proxies make the visits of each site.
func (s *Server) visitSites(
	ctx context.Context, all []*observation, visitsOf func(*observation, site.Site) []*visit, judge func([]*visit) answer, siteTimeout time.Duration,
) {
	type siteOf struct {
		service *observation
		host    string
	}
	bySite, byTask := map[siteOf][]*visit{}, map[string][]*visit{}
	for _, o := range all {
		o.began = time.Now()
		for _, st := range o.Sites {
			visits := visitsOf(o, st)
			bySite[siteOf{o, st.Host}] = visits
			for _, v := range visits {
				byTask[v.taskID()] = append(byTask[v.taskID()], v)
			}
		}
	}
	var asking sync.WaitGroup
	for _, visits := range byTask {
		asking.Go(func() { s.askProxy(ctx, visits, siteTimeout) })
	}
	asking.Wait()
	for key, visits := range bySite {
		if a := judge(visits); a.SiteAnswer != nil {
			key.service.answers[key.host] = a
		}
	}
}

// askProxy fills in the answers of the visits to one proxy task.
func (s *Server) askProxy(ctx context.Context, visits []*visit, siteTimeout time.Duration) {
	proxy := visits[0].proxy
	if proxy.Task == nil {
		return
	}
	request := &skep.NodeRequestSites{ProxyTaskId: proxy.Task.GetId(), Timeout: durationpb.New(siteTimeout)}
	for _, v := range visits {
		request.Requests = append(request.Requests, v.request)
	}
	batches := 1 + len(visits)/siteprobe.Concurrency
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout+time.Duration(batches)*siteTimeout)
	defer cancel()
	reply := s.ask(ctx, proxy.Machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_RequestSites{RequestSites: request}})
	if answers := reply.GetSiteAnswers().GetAnswers(); len(answers) == len(visits) {
		for i, v := range visits {
			v.answer = answers[i]
		}
	}
}
