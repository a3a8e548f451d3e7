package sitecheck

import (
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
)

func TestOvertakenCheckChangesNothing(t *testing.T) {
	t.Parallel()
	now := time.Now()
	observed := func(began time.Time, a *skep.SiteAnswer) *observation {
		svc := site.Service{Service: &api.Service{Id: "web"}, Sites: []site.Site{{Host: "shop"}}}
		return &observation{Service: svc, began: began, answers: map[string]answer{"shop": {SiteAnswer: a}}}
	}
	m := memory{watches: map[string]*watch{}}
	findings := m.settle(nil, observed(now, &skep.SiteAnswer{Status: 200, Certificate: &skep.SiteCertificate{}}), now)
	findings = m.settle(findings, observed(now.Add(-time.Second), &skep.SiteAnswer{Status: 200, DefaultCertificate: true}), now)
	if findings.Sites["shop"].GetCertificate() == nil {
		t.Errorf("the earlier answer has replaced the later one: %v", findings)
	}
}
