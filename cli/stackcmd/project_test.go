package stackcmd

import (
	"testing"

	"skep/api/skep"
	"skep/internal/health/problem"
)

func TestOnlyAWarningAboutItsAnswerFailsAStartingSite(t *testing.T) {
	t.Parallel()
	d := &skep.StackDeploy{Services: []*skep.DeployedService{{Name: "app_web", Id: "web"}, {Name: "app_mail", Id: "mail"}}}
	sites := []*skep.CheckedSite{{Service: "app_web", Answer: &skep.SiteAnswer{Fault: skep.SiteFault_SITE_FAULT_BAD_GATEWAY}}}
	for _, test := range []struct {
		kind     problem.Kind
		service  string
		severity skep.Problem_Severity
		fails    bool
	}{
		{problem.ServiceNotListening, "web", skep.Problem_WARNING, true},
		{problem.ServiceNotListening, "web", skep.Problem_NOTE, false},
		{problem.ServiceNotListening, "mail", skep.Problem_WARNING, false},
		{problem.SiteCertificate, "web", skep.Problem_WARNING, false},
	} {
		p := &skep.Problem{Id: test.kind.ID(test.service), ServiceId: test.service, Severity: test.severity}
		if err := errBrokenSite(d, &skep.CheckSitesResponse{Sites: sites, Problems: []*skep.Problem{p}}); (err != nil) != test.fails {
			t.Errorf("%v: got %v", p, err)
		}
	}
}
