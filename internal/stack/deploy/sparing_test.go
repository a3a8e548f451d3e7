package deploy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/state"
)

// spareCase runs [Spare] on services that are each described by a name and some words:
//
//	image=NAME      its new image; by default it has one of its own
//	writes=SOURCE   a writable mount; reads=SOURCE is a read-only one
//	needs=NAME      depends_on
//	own             no other service mounts its data
//	failed, starting, pulling, stalled, lost, completed
//	                how far it has come; by default it is ready
//	site, site-fails, listened, built, new, removed, unchanged-image, old-serves, saved, start-first
func spareCase(outcome skep.StackDeploy_Outcome, services []string) *skep.StackDeploy {
	undo, failedDeploy := &skep.StackDeploy{}, &skep.StackDeploy{Outcome: outcome}
	files, written := Files{StackOrder: depends.Graph{}}, map[string]Written{}
	for _, line := range services {
		words := strings.Fields(line)
		name := words[0]
		has := func(word string) bool { return slices.Contains(words, word) }
		w := writtenOf(name, words[1:], files.StackOrder)
		written[name] = w
		failedDeploy.Services = append(failedDeploy.Services, &skep.DeployedService{Name: name, Failed: has("failed"), OwnCode: has("built")})
		if w.Target != nil {
			undo.Services = append(undo.Services, &skep.DeployedService{Name: name})
		}
		if has("site") {
			undo.Sites = append(undo.Sites, &skep.AwaitedSite{Service: name})
		}
		if has("site-fails") {
			st := &skep.AwaitedSite{Service: name}
			failedDeploy.Sites, failedDeploy.FailingSites = []*skep.AwaitedSite{st}, map[string]bool{siteKey(st): true}
		}
		if has("saved") {
			failedDeploy.Saved = append(failedDeploy.Saved, name)
		}
		if has("listened") {
			failedDeploy.Listening = append(failedDeploy.Listening, name)
		}
	}
	Spare(undo, failedDeploy, files, written)
	return undo
}

func reasonsOf(undo *skep.StackDeploy) string {
	var result []string
	for _, s := range undo.Services {
		if s.Spared {
			result = append(result, fmt.Sprintf("%s %v with %s", s.Name, s.SpareReason, s.SpareGroup))
		} else if s.MayBeSpared {
			result = append(result, fmt.Sprintf("%s maybe %v", s.Name, s.SpareReason))
		}
	}
	return strings.Join(result, ", ")
}

func writtenOf(name string, words []string, order depends.Graph) Written {
	spec := specOf(name, name+":2", 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	container := spec.Task.GetContainer()
	w := Written{
		Deployed: spec, Present: spec, Target: specOf(name, name+":1", 1), LastReady: spec.Task, HasStarted: true, ThirdParty: true,
		Status: &skep.ServiceConvergence{State: converged, Running: 1, UpToDate: 1},
	}
	notReady := func(status *skep.ServiceConvergence) { w.Status, w.LastReady = status, proto.CloneOf(w.Target.Task) }
	for _, word := range words {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "image":
			container.Image = value
		case "built":
			container.Image = state.ImageHost + "/" + name
			w.ThirdParty = false
		case "start-first":
			spec.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
		case "removed":
			w = Written{Target: spec}
		case "unchanged-image":
			container.Image = name + ":1"
		case "writes", "reads":
			m := &api.Mount{Type: api.Mount_VOLUME, Source: value, Readonly: key == "reads"}
			if strings.HasPrefix(value, "/") {
				m.Type = api.Mount_BIND
			}
			container.Mounts = append(container.Mounts, m)
		case "needs":
			order[name] = append(order[name], &skep.StackDependency{Service: value})
		case "site":
			spec.Annotations.Labels["traefik.http.routers.web.rule"] = "Host(`shop.example`)"
		case "own":
			w.HasDataToItself = true
		case "new":
			w.Target = nil
		case "starting":
			notReady(&skep.ServiceConvergence{State: progressing, Starting: 1})
		case "pulling", "old-serves":
			notReady(&skep.ServiceConvergence{State: progressing, Running: 1})
			w.HasStarted = key == "old-serves"
		case "stalled":
			notReady(&skep.ServiceConvergence{State: skep.ServiceConvergence_STALLED})
		case "lost":
			w.Status = &skep.ServiceConvergence{State: skep.ServiceConvergence_STALLED}
		case "completed":
			w.Status = &skep.ServiceConvergence{State: converged, Completed: 1}
			order["awaiting"] = append(order["awaiting"], &skep.StackDependency{Service: name, Condition: conditionCompleted})
		}
	}
	return w
}

func TestSpare(t *testing.T) {
	t.Parallel()
	const fails, timesOut, cancelled = skep.StackDeploy_FAILED, skep.StackDeploy_TIMED_OUT, skep.StackDeploy_CANCELLED
	const blamedApp = "app site failed writes=files own needs=cache"
	for name, c := range map[string]struct {
		outcome  skep.StackDeploy_Outcome
		services string
		want     string
	}{
		"data of its own":            {fails, "db writes=rows own; web failed", "db OWN_DATA with db"},
		"no data":                    {fails, "db reads=rows; web failed", ""},
		"the same image":             {fails, "db writes=rows own unchanged-image; web failed", ""},
		"it has failed":              {fails, "db writes=rows own failed", ""},
		"a reader fails":             {fails, "db writes=rows; backup reads=rows failed", "db GROUP with db"},
		"a new writer fails":         {fails, "db writes=rows; backup writes=rows new failed", "db GROUP with db"},
		"an old image of one fails":  {fails, "db writes=rows; backup writes=rows unchanged-image failed", "db GROUP with db"},
		"a writer fails":             {fails, "app writes=files; cron writes=files failed", ""},
		"a writer of a folder above": {fails, "app writes=/srv/app/files; cron writes=/srv/app failed", ""},
		"a writer's writer fails":    {fails, "a writes=x; b writes=x writes=y; c writes=y failed", ""},
		"its image fails elsewhere":  {fails, "app writes=files image=a@sha256:2; worker image=b@sha256:2 failed", ""},
		"one writer is ready":        {fails, "app writes=files; cron writes=files starting", "app GROUP with app, cron GROUP with app"},
		"none is ready":              {fails, "app writes=files starting; cron writes=files pulling", "app maybe GROUP, cron maybe GROUP"},
		"one hangs until the end":    {timesOut, "app writes=files; cron writes=files starting", ""},
		"one finds no node":          {cancelled, "app writes=files; cron writes=files stalled", "app maybe STARTING"},
		"it has lost its node":       {timesOut, "db writes=rows lost", "db GROUP with db"},
		"a migration has completed":  {fails, "app writes=files starting; migrate writes=files completed", "app GROUP with app"},
		"own data outweighs a writer": {
			fails, "app writes=files writes=rows own image=a; cron writes=files image=a failed", "app OWN_DATA with app",
		},

		"a site and its cache":        {fails, blamedApp + "; cache unchanged-image", "app PROBATION with app"},
		"a site alone":                {fails, blamedApp, ""},
		"a service it does not need":  {fails, blamedApp + "; worker", ""},
		"one that has listened":       {fails, blamedApp + "; search listened", "app PROBATION with app"},
		"one that depends on it":      {fails, blamedApp + "; front listened needs=app", ""},
		"the cache is spared":         {fails, blamedApp + "; cache writes=keys own", "cache OWN_DATA with cache"},
		"the cache has its image":     {fails, blamedApp + " image=a; cache image=a", ""},
		"only a migration":            {fails, blamedApp + "; cache completed", ""},
		"the site is built":           {fails, blamedApp + " built; cache", ""},
		"the site has no data":        {fails, "app site failed needs=cache; cache", ""},
		"its old version serves":      {fails, blamedApp + " old-serves; cache", ""},
		"its migration has failed":    {fails, blamedApp + " image=a; cache; migrate image=a completed failed", ""},
		"it waits for a broken cache": {fails, "app site starting writes=files needs=cache; cache failed", "app PROBATION with app"},
		"others go with the site": {
			fails, blamedApp + " image=a; cache; worker image=a; cron writes=files",
			"app PROBATION with app, worker PROBATION with app, cron PROBATION with app",
		},
		"its image stays with a spared site": {
			fails, "app site writes=files own image=a; worker image=a; other failed", "app OWN_DATA with app, worker GROUP with app",
		},

		"a cancelled conversion":    {cancelled, "db writes=rows starting", "db STARTING with db"},
		"a cancelled pull":          {cancelled, "db writes=rows pulling", "db maybe STARTING"},
		"a cancelled build":         {cancelled, "db writes=rows starting built", "db maybe GROUP"},
		"a cancelled site":          {cancelled, "app writes=rows starting site", "app maybe GROUP"},
		"a start without data":      {cancelled, "cache starting", ""},
		"a start after a failure":   {cancelled, "db writes=rows starting failed", ""},
		"a start and a failed peer": {cancelled, "db writes=rows starting; backup writes=rows failed", "db STARTING with db"},
		"a start and another peer":  {cancelled, "db writes=rows starting; log writes=rows pulling", "db STARTING with db, log GROUP with db"},

		"a cancelled build that may migrate": {cancelled, "app site site-fails built writes=rows own; worker", "app OWN_DATA with app"},
		"a cancelled build that works":       {cancelled, "app site built writes=rows own", "app OWN_DATA with app"},
	} {
		if got := reasonsOf(spareCase(c.outcome, strings.Split(c.services, "; "))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyTheUndoOfACancellationKnowsItsSparedOwnCode(t *testing.T) {
	t.Parallel()
	services := []string{"app site built writes=files own", "db writes=rows own", "worker built"}
	for outcome, want := range map[skep.StackDeploy_Outcome]bool{skep.StackDeploy_CANCELLED: true, skep.StackDeploy_FAILED: false} {
		for _, s := range spareCase(outcome, services).Services {
			if s.OwnCode != (want && s.Name == "app") {
				t.Errorf("after %v: got %v", outcome, s)
			}
		}
	}
}
