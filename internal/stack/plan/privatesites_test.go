package plan_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// adminSite returns a service with a site from x-skep.
func adminSite(name string, allow ...string) *api.ServiceSpec {
	spec := ofProject(routed(name, "routers."+site.RouteName(name)+".rule=Host(`admin`)", "routers."+site.RouteName(name)+".service="+site.RouteName(name),
		"services."+site.RouteName(name)+".loadbalancer.server.port=80"))
	site.SetAllowed(spec.Annotations.Labels, name, allow)
	return spec
}

func withPort(spec *api.ServiceSpec, port uint32, mode api.PortConfig_PublishMode) *api.ServiceSpec {
	spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: port, PublishedPort: port, PublishMode: mode}}}
	return spec
}

func traefik(name string, mode api.PortConfig_PublishMode, args ...string) *api.ServiceSpec {
	spec := withPort(stacktest.ContainerService(name, "traefik", 1), 443, mode)
	spec.Task.GetContainer().Args = append(args, "--providers.swarm", "--entrypoints.https.address=:443", "--entrypoints.https.asDefault")
	return spec
}

func besideProxy(t *testing.T, mode api.PortConfig_PublishMode, args ...string) stacktest.Fixture {
	t.Helper()
	proxy := traefik("blog_proxy", mode, args...)
	proxy.Annotations.Labels[model.StackLabel] = "blog"
	return withNeighbour(t, proxy)
}

func planRollback(t *testing.T, f stacktest.Fixture, spec *api.ServiceSpec) *skep.StackPlan {
	t.Helper()
	r := f.Request([]*skep.StackPart{stacktest.ServicePart(spec)})
	r.Options.Rollback = true
	plan, err := f.Plan(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

const lan = "192.168.1.0/24"

func TestAllowIsRefusedWhereItWouldNotHold(t *testing.T) {
	t.Parallel()
	private := func() *api.ServiceSpec { return adminSite("app_web", lan) }
	stacktest.ExpectRefusal(t, stacktest.New(t, 1).MustPlan(stacktest.ServicePart(private())), "needs a Traefik of the swarm")

	inMesh := besideProxy(t, api.PortConfig_INGRESS)
	stacktest.ExpectRefusal(t, inMesh.MustPlan(stacktest.ServicePart(private())), "routing mesh")
	inMesh.MustApply(stacktest.ServicePart(private()))
	if plan := planRollback(t, inMesh, private()); len(plan.Problems) > 0 {
		t.Errorf("a leak that was there before refuses an undo: %v", plan.Problems)
	}

	f := besideProxy(t, api.PortConfig_HOST)
	expectNoLoss(t, planAs(t, f, skep.Rights_DEPLOY, private()))
	f.MustApply(stacktest.ServicePart(private()))
	published := withPort(private(), 8080, api.PortConfig_HOST)
	stacktest.ExpectRefusal(t, f.MustPlan(stacktest.ServicePart(published)), "publishes its port 8080")
	stacktest.ExpectRefusal(t, planRollback(t, f, published), "a rollback keeps x-skep.allow")

	afterRemoval := besideProxy(t, api.PortConfig_HOST)
	stacktest.ExpectRefusal(t, planRollback(t, afterRemoval, published), "a rollback keeps x-skep.allow")
	stacktest.ExpectRefusal(t, planRollback(t, besideProxy(t, api.PortConfig_INGRESS), private()), "routing mesh")
	afterRemoval.MustApply(stacktest.ServicePart(ofProject(routed("app_web", "routers.r.rule=Host(`public`)"))))
	stacktest.ExpectRefusal(t, planRollback(t, afterRemoval, published), "a rollback keeps x-skep.allow")

	afterRemoval.MustApply(stacktest.ServicePart(adminSite("app_web")))
	if plan := planRollback(t, afterRemoval, published); len(plan.Problems) > 0 {
		t.Errorf("an undo may not give a public site its list back: %v", plan.Problems)
	}
}

func TestProxyMayNotOpenThePrivateSiteOfAnotherStack(t *testing.T) {
	t.Parallel()
	f := withNeighbour(t, adminSite("blog_web", lan))
	ingress := &api.NetworkSpec{Annotations: &api.Annotations{Name: "ingress"}, Ingress: true}
	if _, err := f.Control(f.Store).CreateNetwork(t.Context(), &api.CreateNetworkRequest{Spec: ingress}); err != nil {
		t.Fatal(err)
	}
	planAs(t, f, skep.Rights_ADMIN, traefik("app_proxy", api.PortConfig_HOST))
	f.MustApply(stacktest.ServicePart(traefik("app_proxy", api.PortConfig_HOST)))
	inMesh := traefik("app_proxy", api.PortConfig_INGRESS)
	stacktest.ExpectRefusal(t, f.MustPlan(stacktest.ServicePart(inMesh)), "would open the private site of the service blog_web")
	stacktest.ExpectRefusal(t, planRollback(t, f, inMesh), "would open the private site")
}

func TestRemovingAllowIsALoss(t *testing.T) {
	t.Parallel()
	f := besideProxy(t, api.PortConfig_HOST)
	f.MustApply(stacktest.ServicePart(adminSite("app_web", lan)))
	expectLoss(t, planAs(t, f, skep.Rights_DEPLOY, adminSite("app_web")), "app_web:allow", "would admit every visitor")
	expectLoss(t, planAs(t, f, skep.Rights_DEPLOY, adminSite("app_renamed")), "app_renamed:allow", "would admit every visitor")
	expectNoLoss(t, planAs(t, f, skep.Rights_DEPLOY, adminSite("app_web", lan, "100.64.0.0/10")))
	expectNoLoss(t, planAs(t, f, skep.Rights_DEPLOY, ofProject(routed("app_other", "routers.r.rule=Host(`public`)"))))
}

func TestAllowingAllAddressesIsALoss(t *testing.T) {
	t.Parallel()
	f := besideProxy(t, api.PortConfig_HOST)
	expectNoLoss(t, planAs(t, f, skep.Rights_DEPLOY, adminSite("app_web", "0.0.0.0/0")))
	f.MustApply(stacktest.ServicePart(adminSite("app_web", lan)))
	for written, named := range map[string]string{"0.0.0.0/0": "0.0.0.0/0", "::/0": "::/0", "192.168.1.0/0": "0.0.0.0/0"} {
		expectLoss(t, planAs(t, f, skep.Rights_DEPLOY, adminSite("app_web", lan, written)), "app_web:allow", "now has "+named)
		expectLoss(t, planAs(t, f, skep.Rights_DEPLOY, adminSite("app_renamed", written)), "app_renamed:allow", "now has "+named)
	}
	f.MustApply(stacktest.ServicePart(adminSite("app_web", "0.0.0.0/0")))
	expectNoLoss(t, planAs(t, f, skep.Rights_DEPLOY, adminSite("app_web", "0.0.0.0/0", lan)))
}

func tunnelOptions() []string {
	return []string{
		"--entrypoints.tunnel.address=:8081", "--entrypoints.tunnel.http.middlewares=" + site.TunnelMiddleware,
		"--entrypoints.tunnel.forwardedHeaders.trustedIPs=10.255.254.0/24",
	}
}

func TestTunnelThatClosesThePortsOfASiteIsALoss(t *testing.T) {
	t.Parallel()
	withPorts := func() *api.ServiceSpec { return ofProject(traefik("app_proxy", api.PortConfig_HOST)) }
	both := ofProject(traefik("app_proxy", api.PortConfig_HOST, tunnelOptions()...))
	onlyTunnel := proto.CloneOf(both)
	onlyTunnel.Endpoint = nil
	for _, other := range []*api.ServiceSpec{adminSite("blog_web", lan), routed("blog_web", "routers.r.rule=Host(`admin`)")} {
		f := withNeighbour(t, other)
		f.MustApply(stacktest.ServicePart(withPorts()))
		expectNoLoss(t, planAs(t, f, skep.Rights_ADMIN, both))
		expectLoss(t, planAs(t, f, skep.Rights_ADMIN, onlyTunnel), "app_proxy:tunnel", "replace its host port 443, so that nobody could visit admin")
		f.MustApply(stacktest.ServicePart(onlyTunnel))
		expectNoLoss(t, planAs(t, f, skep.Rights_ADMIN, onlyTunnel))
	}
	withoutSites := stacktest.New(t, 1)
	withoutSites.MustApply(stacktest.ServicePart(withPorts()))
	expectNoLoss(t, planAs(t, withoutSites, skep.Rights_ADMIN, onlyTunnel))
}

func TestTunnelThatClosesALoopbackPortIsALoss(t *testing.T) {
	t.Parallel()
	onLoopback := ofProject(traefik("app_proxy", api.PortConfig_HOST))
	onlyTunnel := ofProject(traefik("app_proxy", api.PortConfig_HOST, tunnelOptions()...))
	onLoopback.Endpoint, onlyTunnel.Endpoint = nil, nil
	onLoopback.Task.GetContainer().Labels = map[string]string{state.LoopbackPortsLabel: "127.0.0.1:8443:443"}
	f := withNeighbour(t, routed("blog_web", "routers.r.rule=Host(`admin`)"))
	f.MustApply(stacktest.ServicePart(onLoopback))
	expectLoss(t, planAs(t, f, skep.Rights_ADMIN, onlyTunnel), "app_proxy:tunnel", "replace its ports, so that nobody could visit admin")
}

func TestTunnelMayNotBeADefaultEntryPoint(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	marked := traefik("app_proxy", api.PortConfig_HOST, append(tunnelOptions(), "--entrypoints.tunnel.asDefault")...)
	stacktest.ExpectRefusal(t, f.MustPlan(stacktest.ServicePart(marked)), "is a default entry point")
	noneMarked := traefik("app_proxy", api.PortConfig_HOST, append(tunnelOptions(), "--entrypoints.http.address=:80")...)
	container := noneMarked.Task.GetContainer()
	container.Args = slices.DeleteFunc(container.Args, func(arg string) bool { return arg == "--entrypoints.https.asDefault" })
	stacktest.ExpectRefusal(t, f.MustPlan(stacktest.ServicePart(noneMarked)), "is a default entry point")
}

func TestUnreadableMiddlewareOnATunnelGetsOneWarning(t *testing.T) {
	t.Parallel()
	f := besideProxy(t, api.PortConfig_HOST, tunnelOptions()...)
	web := adminSite("app_web")
	web.Annotations.Labels["traefik.http.routers."+site.RouteName("app_web")+".middlewares"] = "lan-only@file"
	warns := func() bool {
		plan := planAs(t, f, skep.Rights_DEPLOY, web)
		expectNoLoss(t, plan)
		return strings.Contains(strings.Join(plan.Changes[0].Warnings, "\n"), "cannot read the middleware lan-only@file")
	}
	if !warns() {
		t.Error("the first deploy has no warning")
	}
	f.MustApply(stacktest.ServicePart(web))
	if warns() {
		t.Error("the second deploy has the warning again")
	}
}

func TestAllowListThatATunnelWouldPassIsALoss(t *testing.T) {
	t.Parallel()
	tunnel := tunnelOptions()
	listed := func(name, ranges string) *api.ServiceSpec {
		spec := adminSite(name)
		spec.Annotations.Labels["traefik.http.routers."+site.RouteName(name)+".middlewares"] = "lan"
		spec.Annotations.Labels["traefik.http.middlewares.lan.ipallowlist.sourcerange"] = ranges
		return spec
	}
	const wide, text = "10.0.0.0/8", "would admit everyone who comes through the tunnel"
	expectNoLoss(t, planAs(t, besideProxy(t, api.PortConfig_HOST), skep.Rights_DEPLOY, listed("app_web", wide)))

	f := besideProxy(t, api.PortConfig_HOST, tunnel...)
	expectLoss(t, planAs(t, f, skep.Rights_DEPLOY, listed("app_web", wide)), "app_web:ipallowlist", text)
	tooDeep := listed("app_web", lan)
	tooDeep.Annotations.Labels["traefik.http.middlewares.lan.ipallowlist.ipstrategy.depth"] = "2"
	expectLoss(t, planAs(t, f, skep.Rights_DEPLOY, tooDeep), "app_web:ipallowlist", "forged X-Forwarded-For")
	f.MustApply(stacktest.ServicePart(listed("app_web", lan)))
	stacktest.ExpectWarning(t, planRollback(t, f, listed("app_web", wide)), text)
	f.MustApply(stacktest.ServicePart(listed("app_web", wide)))
	expectNoLoss(t, planAs(t, f, skep.Rights_DEPLOY, listed("app_web", wide+","+lan)))

	ofProxy := planAs(t, withNeighbour(t, listed("blog_web", wide)), skep.Rights_ADMIN, ofProject(traefik("app_proxy", api.PortConfig_HOST, tunnel...)))
	ofProxy.Losses = slices.DeleteFunc(ofProxy.Losses, func(l *skep.StackLoss) bool { return l.Name == "app_proxy:tunnel" })
	expectLoss(t, ofProxy, "blog_web:ipallowlist", text)

	// The loss was accepted before the proxy was stopped.
	proxy := ofProject(traefik("app_proxy", api.PortConfig_HOST, tunnel...))
	stopped := proto.CloneOf(proxy)
	stopped.GetReplicated().Replicas = 0
	f = withNeighbour(t, listed("blog_web", wide))
	f.MustApply(stacktest.ServicePart(stopped))
	expectNoLoss(t, planAs(t, f, skep.Rights_ADMIN, proxy))
}

func TestAliasThatALabelUsesIsALoss(t *testing.T) {
	t.Parallel()
	f := withNeighbour(t, routed("blog_web", "middlewares.m.forwardauth.address=http://authelia:9091/"))
	network := &api.Network{Id: "overlay", Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: site.ProxyNetwork}}}
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(network) }); err != nil {
		t.Fatal(err)
	}
	login := func(aliases ...string) *api.ServiceSpec {
		spec := adminSite("app_authelia")
		spec.Task.Networks = []*api.NetworkAttachmentConfig{{Target: site.ProxyNetwork, Aliases: aliases}}
		return spec
	}
	f.MustApply(stacktest.ServicePart(login("authelia")))
	expectLoss(t, planAs(t, f, skep.Rights_ADMIN, login()), "app_authelia:authelia", "which the service blog_web uses; write app_authelia there")
	expectLoss(t, planAs(t, f, skep.Rights_DEPLOY, login()), "app_authelia:authelia", "a service of another stack")
}

func TestRefusedLeakIsNoWarningToo(t *testing.T) {
	t.Parallel()
	expectOnce := func(plan *skep.StackPlan, cause string) {
		t.Helper()
		stacktest.ExpectRefusal(t, plan, cause)
		for _, c := range plan.Changes {
			repeats := func(w string) bool { return strings.Contains(w, cause) || strings.Contains(w, "bypass the proxy") }
			if slices.ContainsFunc(c.Warnings, repeats) {
				t.Errorf("got the warnings %q", c.Warnings)
			}
		}
	}
	expectOnce(besideProxy(t, api.PortConfig_INGRESS).MustPlan(stacktest.ServicePart(adminSite("app_web", lan))), "routing mesh")

	f := besideProxy(t, api.PortConfig_HOST)
	f.MustApply(stacktest.ServicePart(adminSite("app_web", lan)))
	for _, port := range []uint32{80, 8080} {
		published := withPort(adminSite("app_web", lan), port, api.PortConfig_HOST)
		expectOnce(f.MustPlan(stacktest.ServicePart(published)), "publishes its port")
		expectOnce(planRollback(t, f, published), "publishes its port")
	}
}
