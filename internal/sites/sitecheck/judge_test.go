package sitecheck

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/state/pair"
)

func TestAnswersOfTwoProxyTasks(t *testing.T) {
	t.Parallel()
	endingAt := func(seconds int64) *skep.SiteAnswer {
		return &skep.SiteAnswer{Status: 200, Certificate: &skep.SiteCertificate{NotAfter: &timestamppb.Timestamp{Seconds: seconds}}}
	}
	good, expiring := endingAt(2), endingAt(1)
	staging := endingAt(3)
	staging.Certificate.Staging = true
	uncertified := &skep.SiteAnswer{Status: 200, DefaultCertificate: true}
	hung := &skep.SiteAnswer{Fault: skep.SiteFault_SITE_FAULT_TIMEOUT}
	on := func(name string, a *skep.SiteAnswer) *visit {
		machine := pair.Machine{Engine: &api.Node{Id: name}}
		return &visit{answer: a, proxy: site.Proxy{Service: &api.Service{Id: "edge"}, Task: &api.Task{Id: name}, Machine: machine}}
	}
	for name, c := range map[string]struct {
		a, b, best, worst      *skep.SiteAnswer
		faultOn, certificateOn string
	}{
		"the younger hangs":            {good, hung, good, hung, "b", "b"},
		"the older hangs":              {hung, good, good, hung, "a", "a"},
		"both hang":                    {hung, hung, hung, hung, "", ""},
		"a silent node hides no fault": {nil, hung, hung, hung, "", ""},
		"both nodes are silent":        {},
		"one has no certificate":       {good, uncertified, good, uncertified, "", "b"},
		"one is from staging":          {good, staging, good, staging, "", "b"},
		"one expires first":            {good, expiring, good, expiring, "", "b"},
	} {
		visits := []*visit{on("a", c.a), on("b", c.b)}
		best, worst := bestAnswer(visits), worstAnswer(visits)
		if !proto.Equal(best.SiteAnswer, c.best) || !proto.Equal(worst.SiteAnswer, c.worst) {
			t.Errorf("%s: the best answer is %v, and the worst %v", name, best.SiteAnswer, worst.SiteAnswer)
		}
		if strings.Join(worst.faultOn, " ") != c.faultOn || strings.Join(worst.certificateOn, " ") != c.certificateOn {
			t.Errorf("%s: the fault is on %v, and the certificate on %v", name, worst.faultOn, worst.certificateOn)
		}
	}
}
