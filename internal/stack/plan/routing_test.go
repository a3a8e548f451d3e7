package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// routed returns a service with HTTP labels for Traefik, and a port under its own name.
func routed(name string, labels ...string) *api.ServiceSpec {
	spec := stacktest.ContainerService(name, "web", 1)
	spec.Annotations.Labels[model.StackLabel], _, _ = strings.Cut(name, "_")
	for _, label := range append(labels, "services."+name+".loadbalancer.server.port=80") {
		key, value, _ := strings.Cut(label, "=")
		spec.Annotations.Labels["traefik.http."+key] = value
	}
	return spec
}

func withNeighbour(t *testing.T, spec *api.ServiceSpec) stacktest.Fixture {
	t.Helper()
	f := stacktest.New(t, 1)
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(&api.Service{Id: "other", Spec: spec}) }); err != nil {
		t.Fatal(err)
	}
	return f
}

func planAs(t *testing.T, f stacktest.Fixture, role skep.Rights_Role, spec *api.ServiceSpec) *skep.StackPlan {
	t.Helper()
	caller := &rights.Caller{Rights: &skep.Rights{Role: role, Stacks: []string{"app"}}}
	plan, err := f.Plan(rights.With(t.Context(), caller), f.Request([]*skep.StackPart{stacktest.ServicePart(spec)}))
	if err != nil || len(plan.Problems) > 0 {
		t.Fatal(plan, err)
	}
	if role == skep.Rights_DEPLOY && strings.Contains(plan.String(), "blog") {
		t.Errorf("the plan names another stack: %v", plan)
	}
	return plan
}

func TestPlanMarksOnlyNewRoutingMistakes(t *testing.T) {
	t.Parallel()
	f := withNeighbour(t, routed("blog_web", "routers.r.rule=Host(`blog`)"))
	web := routed("app_web", "routers.r.rule=Host(`app`)")
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_ADMIN, web), "router r is also declared by the service blog_web")
	f.MustApply(stacktest.ServicePart(web))
	web.Annotations.Labels["version"] = "2"
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_ADMIN, web), "")
}

func TestPlanConfirmsNoGuessOfAnotherStacksOptions(t *testing.T) {
	t.Parallel()
	const token = "middlewares.m.headers.customrequestheaders.token="
	f := withNeighbour(t, routed("blog_web", token+"right"))
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_ADMIN, routed("app_web", token+"right")), "")
	for _, guess := range []string{"right", "wrong"} {
		stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_DEPLOY, routed("app_web", token+guess)), "unless their options are the same")
		f.MustApply(stacktest.ServicePart(routed("app_web", token+guess)))
	}
}

func TestPlanMarksHarmToAnotherStack(t *testing.T) {
	t.Parallel()
	proxy := routed("blog_proxy", "routers.blog.rule=Host(`blog`)", "routers.blog.middlewares=m")
	proxy.Task.GetContainer().Image = "traefik"
	f := withNeighbour(t, proxy)
	f.MustApply(stacktest.ServicePart(routed("app_web", "middlewares.m.compress=true")))
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_ADMIN, routed("app_web")), "blog_proxy: its Traefik router blog names the unknown middleware m")
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_DEPLOY, routed("app_web")), "breaks a route of another stack")
}

func TestOverlappingHostsAreALoss(t *testing.T) {
	t.Parallel()
	const overlap = "routers.b.rule=Host(`a`)||Host(`staging`)"
	for labels, lost := range map[string]bool{
		overlap:                                  true,
		overlap + " routers.b.priority=1":        false,
		overlap + " routers.b.entrypoints=inner": false,
		"routers.b.rule=Host(`www`)||Host(`a`)":  false,
		"routers.b.rule=Host(`a`)&&Path(`/api`)": false,
	} {
		f := withNeighbour(t, routed("blog_web", "routers.a.rule=Host(`a`) || Host(`www`)", "routers.a.entrypoints=web"))
		web := routed("app_web", strings.Fields(labels)...)
		web.Annotations.Labels[state.ComposeLabel] = "true"
		if got := planAs(t, f, skep.Rights_DEPLOY, web).Losses; (len(got) == 1 && got[0].Name == "a") != lost {
			t.Errorf("%s: got %v", labels, got)
		}
	}
}

func TestPlanNamesDroppedHosts(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(stacktest.ServicePart(routed("app_web", "routers.r.rule=Host(`a`) || Host(`b`) || Host(`c`)")))
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_ADMIN, routed("app_web", "routers.r.rule=Host(`b`)")), "no longer serves a, c")
}

func ofProject(spec *api.ServiceSpec) *api.ServiceSpec {
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	return spec
}

func expectLoss(t *testing.T, plan *skep.StackPlan, name, text string) {
	t.Helper()
	if len(plan.Losses) != 1 || plan.Losses[0].Name != name || !strings.Contains(plan.Losses[0].Message, text) {
		t.Errorf("got the losses %v, want %s with %q", plan.Losses, name, text)
	}
}

func expectNoLoss(t *testing.T, plan *skep.StackPlan) {
	t.Helper()
	if len(plan.Losses) > 0 {
		t.Errorf("got the losses %v", plan.Losses)
	}
}

const tenantsRule, blogRule = "routers.tenants.rule=HostRegexp(`^.+\\.saas\\.example$`)", "routers.b.rule=Host(`blog.saas.example`)"

func TestPatternThatTakesAHostIsALoss(t *testing.T) {
	t.Parallel()
	f := withNeighbour(t, routed("blog_web", blogRule))
	expectLoss(t, planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", tenantsRule))), "blog.saas.example", "traefik.http.routers.tenants.priority=1")
	expectLoss(t, planAs(t, f, skep.Rights_DEPLOY, ofProject(routed("app_web", tenantsRule))), "tenants", "a site of another stack")

	low := planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", tenantsRule, "routers.tenants.priority=1")))
	if expectNoLoss(t, low); strings.Contains(low.String(), "visitors") {
		t.Errorf("a low priority is a conflict: %v", low)
	}
	f.MustApply(stacktest.ServicePart(routed("app_web", tenantsRule)))
	expectNoLoss(t, planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", tenantsRule, "routers.tenants.observability.metrics=false"))))
}

func TestCopyOfAnotherStacksPatternIsALoss(t *testing.T) {
	t.Parallel()
	planCopy := func(rule, host string) *skep.StackPlan {
		f := withNeighbour(t, routed("blog_web", "routers.b.rule=Host(`saas.example`)", "routers.original.rule="+rule))
		return planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", "routers.a.rule=Host(`"+host+"`)", "routers.copy.rule="+rule)))
	}
	const tenants = "HostRegexp(`^.+\\.saas\\.example$`)"
	expectLoss(t, planCopy(tenants, "staging.example"), "copy", "the same pattern")
	expectNoLoss(t, planCopy(tenants, "saas.example")) // blue and green
	expectNoLoss(t, planCopy("HostRegexp(`.+`)", "staging.example"))
	expectNoLoss(t, planCopy("HostRegexp(`^www\\.`)", "staging.example"))
}

func TestNewHostUnderAPatternWarnsOnce(t *testing.T) {
	t.Parallel()
	f := withNeighbour(t, routed("blog_web", tenantsRule))
	const shop = "routers.s.rule=Host(`shop.saas.example`)"
	expectNoLoss(t, planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", shop))))
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_ADMIN, routed("app_web", shop)), "traefik.http.routers.tenants.priority=1")
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_DEPLOY, routed("app_web", shop)), "visitors of shop.saas.example to a service of another stack")
	f.MustApply(stacktest.ServicePart(routed("app_web", shop)))
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_ADMIN, routed("app_web", shop, "routers.s.priority=2")), "")
	stacktest.ExpectWarning(t, planAs(t, f, skep.Rights_ADMIN, routed("app_web", shop, "routers.t.rule=Host(`t.saas.example`)")), "t.saas.example")
}

func TestNameThatTraefikWouldDropInAnotherStackIsALoss(t *testing.T) {
	t.Parallel()
	const limit = "middlewares.limit.ratelimit.average="
	f := withNeighbour(t, routed("blog_web", "routers.r.rule=Host(`blog`)", "routers.r.middlewares=limit", limit+"100"))
	expectLoss(t, planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", limit+"5"))), "limit", "break the routes of the service blog_web")
	expectLoss(t, planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", "routers.r.rule=Host(`app`)"))), "r", "the Traefik router r")
	expectNoLoss(t, planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", limit+"100"))))

	uncompared := planAs(t, f, skep.Rights_DEPLOY, ofProject(routed("app_web", limit+"5")))
	expectNoLoss(t, uncompared)
	stacktest.ExpectWarning(t, uncompared, "unless their options are the same")

	f.MustApply(stacktest.ServicePart(routed("app_web", limit+"5")))
	expectNoLoss(t, planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", limit+"6"))))
}

func TestWorkingSiteThatFallsUnderAPatternIsALoss(t *testing.T) {
	t.Parallel()
	f := withNeighbour(t, routed("blog_web", tenantsRule, "routers.tenants.priority=10"))
	const shop, low = "routers.s.rule=Host(`shop.saas.example`)", "routers.s.priority=2"
	f.MustApply(stacktest.ServicePart(routed("app_web", shop)))
	for _, role := range []skep.Rights_Role{skep.Rights_ADMIN, skep.Rights_DEPLOY} {
		expectLoss(t, planAs(t, f, role, ofProject(routed("app_web", shop, low))), "shop.saas.example", "would lose the visitors")
	}
	f.MustApply(stacktest.ServicePart(routed("app_web", shop, low)))
	expectNoLoss(t, planAs(t, f, skep.Rights_ADMIN, ofProject(routed("app_web", shop, "routers.s.priority=3"))))
}
