package sitecheck

import (
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
)

// This file has the rules for a site whose proxy is no service of the swarm, such as a Traefik under Compose. Only the
// task can be asked, and it may need the headers of a middleware. So a bad answer counts only after a good one.

const noProxy = "no Traefik service of the swarm serves it"

func (o *observation) lacksProxy() bool { return len(o.proxies) == 0 }

// taskBaseline returns the task's part of a baseline, or nil unless the task has answered well. b may be nil.
func taskBaseline(b *skep.SiteBaseline, st site.Site) *skep.SiteBaseline {
	if !verdict.TaskServed(b, st.Request()) {
		return nil
	}
	return verdict.WithoutProxy(b)
}

// comparesTask reports whether the task's answer counts at the end of a deploy.
func comparesTask(e verdict.Evidence) bool {
	answersWell := verdict.Judge(verdict.Evidence{Request: e.Request, Task: e.Task}).Row == verdict.Works
	return answersWell || verdict.TaskServed(e.Baseline, e.Request)
}

func (o *observation) whyNoTaskBaseline(st site.Site) string {
	switch {
	case o.direct[st.Host] != nil:
		return noProxy + ", and its task gave no good answer before the deploy"
	case len(o.RoutedPorts) == 0:
		return noProxy + ", and its port is unknown; name that in expose"
	}
	return noProxy + ", and its task could not be asked before the deploy"
}
