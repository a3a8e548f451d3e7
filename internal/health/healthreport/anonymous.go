package healthreport

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// checkAnonymousData reports the tasks that keep data in an anonymous volume. That of a job is meant to end with it.
func (h *check) checkAnonymousData() {
	s := h.Snapshot
	if s == nil {
		return
	}
	x := claims.NewIndex(s)
	var found []finding
	for _, m := range claims.Paired(s) {
		for _, t := range slices.SortedFunc(s.TasksOn(m.Engine.GetId()), model.ByCreation) {
			svc, exists := s.Services.Get(t.GetServiceId())
			if !exists || model.Job(svc.GetSpec()) || !model.Wanted(t.GetDesiredState()) {
				continue
			}
			volumes, _ := anonymous.VolumesOf(s, x, t)
			for _, v := range volumes {
				if v.HasData && !v.IsBuilt() {
					found = append(found, anonymousData(svc, v))
				}
			}
		}
	}
	h.reportSome(found, "more tasks keep data in anonymous volumes", "their next tasks start without it")
}

func anonymousData(svc *api.Service, v anonymous.Volume) finding {
	about := ofService(svc)
	about.object = fmt.Sprintf("%s/%s/%d%s", svc.GetId(), v.Node.GetId(), v.Task.GetSlot(), v.Target)
	about.nodeID = v.Node.GetId()
	return finding{
		kind: problem.AnonymousData, about: about,
		what: fmt.Sprintf("a task of service %s on node %s keeps data in an anonymous volume at %.200s",
			store.NameOf(svc), state.NodeName(v.Node), v.Target),
		why:  "the next update or crash empties it, and no backup has it",
		next: "to keep it, " + howToKeepAnonymous(svc, v) + "; if it need not last, mount a tmpfs there",
	}
}

// howToKeepAnonymous returns the steps that give v a lasting place. A project's deploy carries the data over.
func howToKeepAnonymous(svc *api.Service, v anonymous.Volume) string {
	spec, stack := svc.GetSpec(), claims.StackOf(svc)
	if !state.IsProject(spec) {
		steps := v.HowToCopy(v.Expand(anonymous.SuggestedSource(spec, v.Target))) + "; then " + anonymous.HowToMount(spec, v.Target)
		if stack != "" {
			steps += ", and deploy"
		}
		return steps
	}
	return fmt.Sprintf("run 'swarmctl -p %s up --force-recreate --no-deps %s' in the project's folder",
		escape.Argument(stack), escape.Argument(strings.TrimPrefix(store.NameOf(svc), stack+"_")))
}
