package dashboard

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// minIDPrefix is the shortest prefix that matches an ID. Shorter ones would match by chance.
	minIDPrefix = 5
	maxNodeHits = 12
)

type searchResults struct {
	Query  string
	Stacks []stackGroup
	Nodes  []nodeBox
	Tasks  taskTable
	More   int
}

// searchPage matches only text that pages show unredacted, so that a search cannot confirm a hidden value.
func (s *Server) searchPage(r request) page {
	results := searchResults{Query: clip(strings.TrimSpace(r.URL.Query().Get("q")), maxNameLen)}
	query := strings.ToLower(results.Query)
	matchesID := func(id string) bool { return len(query) >= minIDPrefix && strings.HasPrefix(id, query) }
	matches := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), query) })
	}
	summary, redactors := s.summarize(r.snapshot), newRedactors(r.snapshot)
	services, moreServices := head(slices.DeleteFunc(slices.Clone(summary.services), func(s serviceStatus) bool {
		return !matchesID(s.service.GetId()) && !matches(serviceName(s.service), s.stack(), workload(s.service.GetSpec().GetTask()))
	}), maxSearchHits)
	machines, moreNodes := head(slices.DeleteFunc(slices.Clone(summary.machines), func(m pair.Machine) bool {
		return !matchesID(m.Engine.GetId()) && !matches(nodeName(m.Engine), m.Engine.GetStatus().GetAddr())
	}), maxNodeHits)
	var tasks []*api.Task
	for t := range r.snapshot.Tasks.All() {
		if matchesID(t.GetId()) || namesTask(r.snapshot, query, t) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *api.Task) int {
		return cmp.Or(cmp.Compare(searchRank(r.snapshot, a), searchRank(r.snapshot, b)), model.ByCreation(b, a))
	})
	tasks, moreTasks := head(tasks, maxSearchHits)
	results.Stacks, results.Nodes = stackGroups(summary, services, redactors), s.nodeBoxes(r, machines)
	results.Tasks, results.More = newTaskTable(r, tasks, redactors), moreServices+moreNodes+moreTasks
	return page{"search", results}
}

// searchRank puts the tasks that run first, and those that have ended last.
func searchRank(s *store.Snapshot, t *api.Task) int {
	reached := t.GetStatus().GetState()
	if model.Terminal(reached) {
		return 2
	}
	n, _ := s.Nodes.Get(t.GetNodeId())
	if reached == api.TaskState_RUNNING && !model.NodeLost(n) {
		return 0
	}
	return 1
}

// namesTask reports whether a query in lower case is the name of t, such as shop_web.1 or web.1, or of its container.
func namesTask(s *store.Snapshot, query string, t *api.Task) bool {
	if !strings.Contains(query, ".") {
		return false
	}
	name := strings.ToLower(taskLink(s, t).Text)
	if id, isContainer := strings.CutPrefix(query, name+"."); isContainer {
		return strings.HasPrefix(t.GetId(), id)
	}
	return strings.HasSuffix(name, query)
}
