package sitecheck

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
)

func (v *visit) serviceID() string { return v.proxy.GetId() }
func (v *visit) taskID() string    { return v.proxy.Task.GetId() }
func (v *visit) failed() bool      { return v.answer.GetFault() != skep.SiteFault_SITE_FAULT_NONE }

// bestAnswer judges a deploy, which is not to blame if one proxy task fails while another serves the site.
func bestAnswer(visits []*visit) answer { return decisive(visits, (*visit).taskID) }

// worstAnswer combines the faults and certificates of all tasks of a proxy, because visitors may reach any of them.
func worstAnswer(visits []*visit) answer {
	a := decisive(visits, (*visit).serviceID)
	if a.SiteAnswer == nil {
		return a
	}
	visits = slices.DeleteFunc(slices.Clone(visits), func(v *visit) bool { return v.answer == nil || v.serviceID() != a.proxy.GetId() })
	a.SiteAnswer = proto.CloneOf(a.SiteAnswer)
	for _, v := range visits {
		if !v.failed() && hasWorseCertificate(v.answer, a.SiteAnswer) {
			a.Certificate, a.DefaultCertificate = v.answer.Certificate, v.answer.DefaultCertificate
		}
	}
	a.faultOn = hostnamesWhere(visits, (*visit).failed)
	a.certificateOn = hostnamesWhere(visits, func(v *visit) bool {
		return v.answer.DefaultCertificate == a.DefaultCertificate && proto.Equal(v.answer.Certificate, a.Certificate)
	})
	return a
}

func hasWorseCertificate(a, than *skep.SiteAnswer) bool {
	if a.Certificate == nil || than.Certificate == nil {
		return a.DefaultCertificate
	}
	if a.Certificate.Staging != than.Certificate.Staging {
		return a.Certificate.Staging
	}
	return a.Certificate.NotAfter.AsTime().Before(than.Certificate.NotAfter.AsTime())
}

// hostnamesWhere returns the nodes on which a visit meets a condition, or nil if that is so on all.
func hostnamesWhere(visits []*visit, condition func(*visit) bool) []string {
	all, matching := map[string]bool{}, map[string]bool{}
	for _, v := range visits {
		name := state.NodeName(v.proxy.Machine.Engine)
		all[name] = true
		if condition(v) {
			matching[name] = true
		}
	}
	if len(matching) == len(all) {
		return nil
	}
	return slices.Sorted(maps.Keys(matching))
}

// decisive returns the answer that tells the state of a site, or an empty one. Of several groups of visits, one may
// serve the site and the others ignore it. A group that fails any request does not serve it.
func decisive(visits []*visit, groupOf func(*visit) string) answer {
	failing, answering := map[string]bool{}, map[string]bool{}
	for _, v := range visits {
		failing[groupOf(v)] = failing[groupOf(v)] || v.failed()
		answering[v.serviceID()] = answering[v.serviceID()] || v.answer != nil
	}
	var failure answer
	for _, v := range visits {
		a := answer{SiteAnswer: v.answer, proxy: v.proxy, recalled: v.request.GetHandshakeOnly()}
		switch {
		case v.answer != nil && !failing[groupOf(v)]:
			return a
		case !v.failed():
		case failure.SiteAnswer == nil, failure.Fault == skep.SiteFault_SITE_FAULT_NO_ROUTER:
			failure = a
		}
	}
	if slices.ContainsFunc(visits, func(v *visit) bool { return !answering[v.serviceID()] }) {
		return answer{} // the silent proxy may be the one that serves the site
	}
	return failure
}
