package healthreport_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/healthreport"
	"skep/internal/sites/site"
	"skep/store"
	"skep/store/collection"
)

// siteFindings runs Traefik and the service web with the site shop.example, and stores findings for web.
func (w *world) siteFindings(closed *skep.ClosedPorts, f *skep.SiteFinding) {
	if _, exists := w.Store.Read().Services.Get("web"); !exists {
		w.run("service web; task t1 RUNNING; service proxy; task t2 RUNNING")
		w.editSpec("proxy", func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Args = []string{"--providers.swarm.exposedByDefault=false", "--certificatesresolvers.acme.acme.tlschallenge"}
			spec.Task.Networks = []*api.NetworkAttachmentConfig{{Target: "edge"}}
		})
		w.editSpec("web", func(spec *api.ServiceSpec) {
			spec.Task.Networks = []*api.NetworkAttachmentConfig{{Target: "edge"}}
			spec.Annotations.Labels = map[string]string{
				"traefik.enable": "true", "traefik.http.services.web.loadbalancer.server.port": "80",
				"traefik.http.routers.web.rule": "Host(`shop.example`)", "traefik.http.routers.web.tls.certresolver": "acme",
			}
		})
	}
	findings := &skep.ServiceFindings{Closed: closed, Sites: map[string]*skep.SiteFinding{"shop.example": f}}
	w.Do(w.t, func(tx *store.Tx) error {
		return collection.SiteFindings().Put(tx, &skep.SiteFindings{Services: map[string]*skep.ServiceFindings{"web": findings}})
	})
}

// editSpec changes a service without an update of its tasks.
func (w *world) editSpec(id string, edit func(*api.ServiceSpec)) {
	w.Do(w.t, func(tx *store.Tx) error {
		svc, exists := tx.Services.Get(id)
		if !exists {
			return errors.New("there is no service " + id)
		}
		svc = proto.CloneOf(svc)
		edit(svc.Spec)
		return tx.Update(svc)
	})
}

func siteFound(closed *skep.ClosedPorts, f *skep.SiteFinding) func(*world) {
	return func(w *world) { w.siteFindings(closed, f) }
}

func siteLabel(key, value string) func(*world) {
	return func(w *world) {
		w.siteFindings(nil, &skep.SiteFinding{})
		w.editSpec("web", func(spec *api.ServiceSpec) { spec.Annotations.Labels[key] = value })
	}
}

func siteFault(fault skep.SiteFault) *skep.SiteFinding {
	return &skep.SiteFinding{Answered: true, Fault: fault}
}

func certificateEndsIn(left time.Duration) *skep.SiteFinding {
	end := now().Add(left)
	return &skep.SiteFinding{Answered: true, Certificate: &skep.SiteCertificate{
		NotBefore: timestamppb.New(end.Add(-90 * day)), NotAfter: timestamppb.New(end),
	}}
}

func TestSiteProblemsNameTheLikelyCause(t *testing.T) {
	t.Parallel()
	badGateway, noRouter := siteFault(skep.SiteFault_SITE_FAULT_BAD_GATEWAY), siteFault(skep.SiteFault_SITE_FAULT_NO_ROUTER)
	defaultFor := func(d time.Duration) *skep.SiteFinding {
		return &skep.SiteFinding{Answered: true, DefaultCertificateSince: timestamppb.New(now().Add(-d))}
	}
	without := func(label string) func(*api.ServiceSpec) {
		return func(spec *api.ServiceSpec) {
			maps.DeleteFunc(spec.Annotations.Labels, func(key, _ string) bool { return strings.HasSuffix(key, label) })
		}
	}
	offNetwork := func(spec *api.ServiceSpec) { spec.Task.Networks = nil }
	twoNetworks := func(spec *api.ServiceSpec) {
		spec.Task.Networks = append(spec.Task.Networks, &api.NetworkAttachmentConfig{Target: "back"})
	}
	for _, test := range []struct {
		closed     *skep.ClosedPorts
		found      *skep.SiteFinding
		edit       func(*api.ServiceSpec)
		restricted bool
		want       string
	}{
		{closed: &skep.ClosedPorts{Ports: []uint32{80}, Listening: []string{"127.0.0.1:80"}}, found: badGateway, want: "listen on 0.0.0.0"},
		{found: badGateway, edit: offNetwork, want: "add it to the network edge"},
		{found: badGateway, edit: offNetwork, restricted: true, want: "add it to a network that Traefik is on"},
		{found: badGateway, edit: twoNetworks, want: "traefik.swarm.network=edge"},
		{found: badGateway, want: "set the service label traefik.docker.network=edge", edit: func(spec *api.ServiceSpec) {
			twoNetworks(spec)
			spec.Annotations.Labels["traefik.docker.network"] = "back"
		}},
		{found: noRouter, edit: without("enable"), want: "traefik.enable=true"},
		{found: noRouter, edit: without("port"), want: "traefik.http.services.web.loadbalancer.server.port"},
		{found: noRouter, want: "'swarmctl service logs proxy'"},
		{found: noRouter, restricted: true, want: "see Traefik's log"},
		{found: noRouter, want: "site [hidden].example of", edit: func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Env = []string{"PASSWORD=shop"}
		}},
		{found: noRouter, want: "site [hidden].example of", edit: func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Env = []string{"PASSWORD=SHop"}
			for key, value := range spec.Annotations.Labels {
				spec.Annotations.Labels[key] = strings.Replace(value, "shop.example", "SHop.example", 1)
			}
		}},
		{found: defaultFor(time.Minute), want: "NOTE Traefik has no certificate for shop.example yet"},
		{found: defaultFor(time.Hour), want: "WARNING Traefik has no certificate for shop.example:"},
		{found: defaultFor(time.Hour), edit: without("certresolver")},
	} {
		w := newWorld(t)
		w.siteFindings(test.closed, test.found)
		if test.edit != nil {
			w.editSpec("web", test.edit)
		}
		var got []string
		for _, p := range healthreport.SiteProblems(now(), w.Store.Read(), site.Stored(w.Store.Read()), test.restricted) {
			got = append(got, fmt.Sprintf("%v %s: %s; %s", p.Severity, p.What, p.Why, p.Next))
		}
		if len(got) != min(len(test.want), 1) || !strings.Contains(strings.Join(got, ""), test.want) {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}

func TestProxyIsSuspectedWhenNoSiteAnswers(t *testing.T) {
	t.Parallel()
	timeout := siteFault(skep.SiteFault_SITE_FAULT_TIMEOUT)
	for other, want := range map[*skep.SiteFinding]bool{timeout: true, {Answered: true}: false} {
		w := newWorld(t)
		w.siteFindings(nil, timeout)
		findings := site.Stored(w.Store.Read())
		findings["other"] = &skep.ServiceFindings{Sites: map[string]*skep.SiteFinding{"other.example": other}}
		problems := healthreport.SiteProblems(now(), w.Store.Read(), findings, false)
		if len(problems) != 1 || strings.Contains(problems[0].Next, "swarmctl service restart proxy") != want {
			t.Errorf("with %v at another site: got %v", other, problems)
		}
	}
}

func (w *world) bindHostName() {
	findings := map[string]*skep.ServiceFindings{"web": {BindsHostName: true}}
	w.Do(w.t, func(tx *store.Tx) error {
		return collection.SiteFindings().Put(tx, &skep.SiteFindings{Services: findings})
	})
}

func TestCertificateRemedyFitsTheProxy(t *testing.T) {
	t.Parallel()
	const resolver = "--certificatesresolvers.acme.acme."
	late, staging := certificateEndsIn(day), certificateEndsIn(80*day)
	staging.Certificate.Staging = true
	for _, c := range []struct {
		found        *skep.SiteFinding
		option       string
		restricted   bool
		want, absent string
	}{
		{late, "httpchallenge.entrypoint=http", false, `turn off "Always Use HTTPS"`, "token"},
		{late, "dnschallenge.provider=cloudflare", false, "token", "80"},
		{late, "dnschallenge.provider=cloudflare", false, "dns-token or dns.env, and run 'swarmctl up'", "80"},
		{late, "dnschallenge.provider=cloudflare", true, "token", "swarmctl"},
		{staging, "storage=/c/acme.json", false, "'swarmctl service exec proxy -- rm /c/acme.json && swarmctl service restart proxy'", "caserver"},
		{staging, "caserver=https://acme-staging-v02.example/directory", false, "remove any staging caserver", "ports"},
		{staging, "storage=/c/acme.json", true, "shows an admin", "acme.json"},
	} {
		w := newWorld(t)
		w.siteFindings(nil, c.found)
		w.editSpec("proxy", func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Args = []string{"--providers.swarm", resolver + c.option}
		})
		got := healthreport.SiteProblems(now(), w.Store.Read(), site.Stored(w.Store.Read()), c.restricted)
		if len(got) != 1 || !strings.Contains(got[0].Next, c.want) || strings.Contains(got[0].Next, c.absent) {
			t.Errorf("%s: got %v", c.option, got)
		}
	}
}

func TestHealthNamesThePatternThatCapturesASite(t *testing.T) {
	t.Parallel()
	wrongPage := &skep.SiteFinding{Answered: true, Fault: skep.SiteFault_SITE_FAULT_UNEXPECTED_STATUS, Status: 404}
	for _, found := range []*skep.SiteFinding{{Answered: true}, wrongPage} {
		w := newWorld(t)
		w.siteFindings(nil, found)
		w.editSpec("proxy", func(spec *api.ServiceSpec) {
			spec.Annotations.Labels = map[string]string{
				"traefik.enable": "true", "traefik.http.services.tenants.loadbalancer.server.port": "80",
				"traefik.http.routers.tenants.rule": "HostRegexp(`^.+\\.example$`)",
			}
		})
		namesRemedy := func(p *skep.Problem) bool {
			return p.Severity == skep.Problem_WARNING && strings.Contains(p.Next, "traefik.http.routers.tenants.priority=1")
		}
		if got := w.report().GetProblems(); !slices.ContainsFunc(got, namesRemedy) {
			t.Errorf("with %v: got %v", found, got)
		}
	}
}
