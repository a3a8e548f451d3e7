package site

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/internal/testing/testhost"
)

// The generated services come in groups that may copy each other's names.
const generatedServices, groupSize = 600, 3

// tasksPerService makes it all but certain that a random choice of networks shows.
const tasksPerService = 30

// generate returns the lines of a service. The first of each choice is the usual one.
func generate(r *rand.Rand, i int) []string {
	pick := func(choices ...string) string {
		if r.IntN(5) > 0 {
			return choices[0]
		}
		return choices[r.IntN(len(choices))]
	}
	name := func() string {
		own, copied := fmt.Sprint("n", i), fmt.Sprint("g", i/groupSize)
		return []string{own, own, copied, pick(copied, strings.ToUpper(copied))}[r.IntN(4)]
	}
	router, balancer, middleware := name(), name(), name()
	text := strings.Join([]string{
		pick("enable=true", "Enable=True", "", "enable=true;zone=inner"),
		pick("+edge", "+edge;+back", "+edge;+back", "+back"),
		pick("", "swarm.network=edge", "docker.network=edge", "swarm.network=back", "docker.network=default", "swarm.network=edge;docker.network=edge"),
		"{R}.rule=" + pick("{H}", "{H} || Host(`www.{N}`)", "Host(`{N}`, `b`)", "Host('{N}')", "Hots(`{N}`)", "{H} &&", "{H} && Headers(`a`, `b`)", "{H} || Host(``)"),
		pick("", "{R}.entryPoints=web", "{R}.entrypoints=web, none", "{R}.entrypoints=none", "{R}.entrypoint=web", "{R}.tls=false"),
		pick("", "{R}.service="+balancer, "{R}.service="+balancer+"@swarm", "{R}.service=none", "{R}.service=noop@internal"),
		pick("{S}.server.port=80", "{S}.server.port=80;{S}.sticky.cookie=true", "{S}.port=80", "", "{S}.server.port=80;http.services.x{N}.loadBalancer.server.port=81"),
		[]string{"", "{M}=true", "{M}=True", "{M}.encodings=gzip,br", "{M}=true;{M}.encodings=gzip, br", "", ""}[r.IntN(7)],
		pick("", "{R}.middlewares=shared", "{R}.middlewares=shared@swarm", "{R}.middlewares=shared@docker", "{R}.middlewares=Shared"),
		pick("", "{T}", "{T};tcp.services.{N}.loadbalancer.server.port=22", "http.serversTransports.t.insecureSkipVerify=true", "http.router.a.rule=x", "port=80"),
	}, ";")
	text = strings.NewReplacer("{R}", "http.routers."+router, "{S}", "http.services."+balancer+".loadbalancer", "{H}", "Host(`{N}`)",
		"{M}", "http.middlewares."+middleware+".compress", "{T}", "tcp.routers.{N}.rule=HostSNI(`{N}`);tcp.routers.{N}.tls=true").Replace(text)
	return strings.FieldsFunc(strings.ReplaceAll(text, "{N}", fmt.Sprint("h", i)), func(r rune) bool { return r == ';' })
}

func generateCondition(r *rand.Rand, depth int) string {
	if depth == 0 {
		matchers := []string{"PathPrefix(`/a`)", "PathPrefix(`/a/b`)", "Path(`/`)", "Path(`/a`)", "PathRegexp(`^/a$`)",
			"Method(`GET`)", "Method(`POST`)", "Query(`a`, `b`)", "ClientIP(`127.0.0.1`)", "Header(`A`, `b`)"}
		return []string{"", "!"}[r.IntN(2)] + matchers[r.IntN(len(matchers))]
	}
	form := []string{"(%s && %s)", "(%s || %s)", "!(%s || %s)"}[r.IntN(3)]
	return fmt.Sprintf(form, generateCondition(r, depth-1), generateCondition(r, r.IntN(depth)))
}

// addressOf tells the service and the network. Nothing connects to it.
func addressOf(i int, network string) string {
	return fmt.Sprintf("127.%d.%d.%d", map[string]int{"edge": 1, "back": 2}[network], i/256, i%256)
}

// dockerAPI serves as much as Traefik reads.
func dockerAPI(services []*api.Service) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var list []string
		switch path.Base(r.URL.Path) {
		case "networks":
			list = []string{`{"Id": "edge", "Name": "edge"}`, `{"Id": "back", "Name": "back"}`}
		case "services":
			for _, svc := range services {
				labels, _ := json.Marshal(svc.Spec.Annotations.Labels)
				list = append(list, fmt.Sprintf(`{"ID": %q, "Spec": {"Name": %[1]q, "Labels": %s}}`, svc.Id, labels))
			}
		case "tasks":
			filters := r.FormValue("filters")
			i := slices.IndexFunc(services, func(svc *api.Service) bool { return strings.Contains(filters, `"`+svc.Id+`"`) })
			var networks []string
			for _, n := range services[i].Spec.Task.Networks {
				networks = append(networks, fmt.Sprintf(`{"Network": {"ID": %q}, "Addresses": ["%s/8"]}`, n.Target, addressOf(i, n.Target)))
			}
			slices.Reverse(networks) // Traefik tends to take the first
			for task := range 1 + tasksPerService*(len(networks)-1) {
				list = append(list, fmt.Sprintf(`{"ID": "%d", "Status": {"State": "running"}, "NetworksAttachments": [%s]}`, task, strings.Join(networks, ",")))
			}
		default:
			w.Header().Set("Api-Version", "1.44")
			io.WriteString(w, `{"ApiVersion": "1.44"}`)
			return
		}
		fmt.Fprintf(w, "[%s]", strings.Join(list, ","))
	}
}

// rawData is what Traefik has made of the labels.
type rawData struct {
	Routers, Middlewares map[string]struct{ Status, Service, Rule string }
	Services             map[string]struct {
		LoadBalancer struct{ Servers []struct{ URL string } }
	}
}

// runTraefik returns the proxy's service, the address of its entry point, and its configuration.
func runTraefik(t *testing.T, services []*api.Service) (proxy *api.Service, web string, data rawData) {
	t.Helper()
	if _, err := exec.LookPath("traefik"); err != nil {
		testhost.Lacks(t, "traefik")
	}
	web, engine := testhost.Addr(t), httptest.NewUnstartedServer(nil)
	args := []string{
		"--global.checkNewVersion=false", "--api", "--entrypoints.web.address=" + web,
		"--providers.swarm.endpoint=tcp://" + engine.Listener.Addr().String(), "--providers.swarm.watch=false",
		"--providers.swarm.exposedByDefault=false", "--providers.swarm.constraints=!Label(`traefik.zone`, `inner`)",
		"--providers.providersThrottleDuration=1ms",
	}
	proxy = service("proxy_traefik", append(args, "+edge", "enable=true", "http.middlewares.shared.compress=true", "http.services.p.loadbalancer.server.port=1",
		"http.routers.api.rule=Path(`/api/rawdata`)", "http.routers.api.service=api@internal")...)
	engine.Config.Handler = dockerAPI(append(slices.Clone(services), proxy))
	engine.Start()
	t.Cleanup(engine.Close)
	command := exec.CommandContext(t.Context(), "traefik", args...)
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { command.Wait() })
	for poll, limit := time.Tick(200*time.Millisecond), time.After(5*time.Minute); data.Middlewares["shared@swarm"].Status == ""; {
		if response, err := http.Get("http://" + web + "/api/rawdata"); err == nil {
			json.NewDecoder(response.Body).Decode(&data)
			response.Body.Close()
		}
		select {
		case <-poll:
		case <-limit:
			t.Fatal("Traefik has not read the services")
		}
	}
	return proxy, web, data
}

// fault returns what is wrong with the routes of the service number i, or "".
func (data rawData) fault(i int, svc *api.Service) string {
	for key, value := range svc.Spec.Annotations.Labels {
		parts := strings.Split(key, ".")
		if strings.HasPrefix(key, "traefik.http.middlewares.") && data.Middlewares[parts[3]+"@swarm"].Status == "" {
			return "no middleware"
		}
		if !strings.HasPrefix(key, "traefik.http.routers.") || parts[4] != "rule" {
			continue
		}
		router := data.Routers[parts[3]+"@swarm"]
		if router.Rule != value || router.Status == "disabled" {
			return "no router"
		}
		for _, server := range data.Services[strings.TrimSuffix(router.Service, "@swarm")+"@swarm"].LoadBalancer.Servers {
			if server.URL != "http://"+addressOf(i, "edge")+":80" {
				return "the server " + server.URL
			}
		}
	}
	return ""
}

func TestMistakesAgreeWithTraefik(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(testhost.Seed(t), 0))
	var services []*api.Service
	for i := range generatedServices {
		services = append(services, service(fmt.Sprint("s", i, "_web"), generate(r, i)...))
	}
	proxy, _, data := runTraefik(t, services)
	causes := map[string][]string{}
	for _, m := range Mistakes(snapshotOf(t, append(services, proxy)...), seesAll, nil) {
		causes[m.Service.Id] = append(causes[m.Service.Id], m.Cause)
	}
	for i, svc := range services {
		if fault := data.fault(i, svc); (fault == "") != (len(causes[svc.Id]) == 0) {
			t.Errorf("%v on %v:\nTraefik has %q, and the mistakes are %q", svc.Spec.Annotations.Labels, svc.Spec.Task.Networks, fault, causes[svc.Id])
		}
	}
	if sound := len(services) - len(causes); min(sound, len(causes)) < len(services)/5 {
		t.Errorf("%d of %d services are sound, which leaves one side untested", sound, len(services))
	}
}

func TestTraefikRoutesEveryRequestOfTheCheck(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(testhost.Seed(t), 0))
	var services []*api.Service
	for i := range 200 {
		services = append(services, service(fmt.Sprint("s", i, "_web"), "+edge", "enable=true", "http.services.s.loadbalancer.server.port=1",
			fmt.Sprintf("http.routers.r%d.service=noop@internal", i),
			fmt.Sprintf("http.routers.r%d.rule=Host(`h%[1]d`) && %s", i, generateCondition(r, i%3))))
	}
	_, web, _ := runTraefik(t, services)
	// A parallel test that closes an httptest.Server also closes connections of the default transport.
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for i, svc := range services {
		rule := svc.Spec.Annotations.Labels[fmt.Sprintf("traefik.http.routers.r%d.rule", i)]
		matches := matchesOf(rule)
		if len(matches) == 0 && UncheckedRule(service("shop_web", "http.routers.r.rule="+rule)) == "" {
			t.Errorf("%s leaves the checks silently", rule)
		}
		for _, m := range matches {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+web+m.path, nil)
			request.Host = m.host
			response, err := client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != http.StatusTeapot { // the answer of noop@internal
				t.Errorf("%s: got %s for %s", rule, response.Status, m.path)
			}
		}
	}
}

// traefikHasAnyDepth reports whether the installed Traefik knows Host(`**.example.com`).
func traefikHasAnyDepth(t *testing.T) bool {
	out, _ := exec.CommandContext(t.Context(), "traefik", "version").Output() // runTraefik reports a missing program
	var major, minor int
	_, err := fmt.Sscanf(string(out), "Version: %d.%d.", &major, &minor)
	return err == nil && (major > 3 || minor >= 8)
}

func TestCapturedSitesAgreeWithTraefik(t *testing.T) {
	t.Parallel()
	const long = "HostRegexp(`^[a-z]+\\.DOMAIN\\.test$`)"
	rivals := []string{
		long, long + ";1", long + ";-1", long + ";1000", "HostRegexp(`DOMAIN`)", "HostRegexp(`DOMAIN`);1000", "Host(`*.DOMAIN.test`)",
		"Host(`*.DOMAIN.test`);1000", "Host(`DOMAIN.test`) || Host(`*.DOMAIN.test`)", long + " && !Host(`blog.DOMAIN.test`)",
		long + " && PathPrefix(`/api`)", "HostRegexp(`^tenant-[a-z]+\\.DOMAIN\\.test$`)",
	}
	sites := []string{
		"Host(`blog.DOMAIN.test`)", "Host(`Blog.DOMAIN.test`);500", "Host(`blog.DOMAIN.test`) && PathPrefix(`/api`)",
	}
	if traefikHasAnyDepth(t) {
		const anyDepth = "Host(`**.DOMAIN.test`)"
		rivals = append(rivals, anyDepth, anyDepth+";1000", anyDepth+" && PathPrefix(`/`)", "Host(`**.blog.DOMAIN.test`);1000")
		sites = append(sites, "Host(`a.b.DOMAIN.test`)", "Host(`xy.DOMAIN.test`)")
	}
	// Each router redirects to its own name.
	routed := func(name, domain, ruleAndPriority string) *api.Service {
		rule, priority, _ := strings.Cut(strings.ReplaceAll(ruleAndPriority, "DOMAIN", domain), ";")
		router := "http.routers." + name
		return service(name+"_web", "+edge", "enable=true", "http.services."+name+".loadbalancer.server.port=1", router+".rule="+rule,
			router+".priority="+cmp.Or(priority, "0"), router+".middlewares="+name,
			"http.middlewares."+name+".redirectregex.regex=.+", "http.middlewares."+name+".redirectregex.replacement=/"+name)
	}
	var services []*api.Service
	for _, rival := range rivals {
		for _, st := range sites {
			domain := fmt.Sprintf("d%03d", len(services))
			services = append(services, routed("site"+domain, domain, st), routed("rival"+domain, domain, rival))
		}
	}
	proxy, web, _ := runTraefik(t, services)
	captured := map[string]bool{}
	for _, m := range Mistakes(snapshotOf(t, append(services, proxy)...), seesAll, nil) {
		captured[m.Service.Id] = m.Effect == Captured
	}
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	for pair := range slices.Chunk(services, 2) {
		st := SitesOf(pair[0].Spec)[0]
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+web+st.Path, nil)
		request.Host = st.Host
		response, err := transport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		want := map[bool]string{false: "/site", true: "/rival"}[captured[pair[0].Id]]
		if got := response.Header.Get("Location"); !strings.HasPrefix(got, want) {
			t.Errorf("%v and %v: Traefik chose %q, want %s", pair[0].Spec.Annotations.Labels, pair[1].Spec.Annotations.Labels, got, want)
		}
	}
}
