package site

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/model"
	"skep/store"
)

// service builds a service of the stack that its name begins with. A line is an argument (--x), a variable ($X=y), a
// network (+x), a mount (/x), a port of the routing mesh (:80), or a label without Traefik's prefix.
func service(name string, lines ...string) *api.Service {
	stack, short, _ := strings.Cut(name, "_")
	c := &api.ContainerSpec{Image: short}
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: stack}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}},
	}
	for _, line := range lines {
		switch line[0] {
		case '-':
			c.Args = append(c.Args, line)
		case '$':
			c.Env = append(c.Env, line[1:])
		case ':':
			spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{}}}
			fmt.Sscan(line[1:], &spec.Endpoint.Ports[0].TargetPort)
		case '/':
			c.Mounts = append(c.Mounts, &api.Mount{Target: line})
		case '+':
			spec.Task.Networks = append(spec.Task.Networks, &api.NetworkAttachmentConfig{Target: line[1:], Aliases: []string{short}})
		default:
			key, value, _ := strings.Cut(line, "=")
			spec.Annotations.Labels["traefik."+key] = value
		}
	}
	return &api.Service{Id: name, Spec: spec}
}

func snapshotOf(t *testing.T, services ...*api.Service) *store.Snapshot {
	t.Helper()
	s := store.NewLocal(store.Config{})
	for _, svc := range services {
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(svc) }); err != nil {
			t.Fatal(err)
		}
	}
	return s.Read()
}

func seesAll(store.Object) bool { return true }

// The comparison with a real Traefik has one proxy, of one version. These are the other cases.
func TestMistakesDependOnTheProxies(t *testing.T) {
	t.Parallel()
	const swarm, version2 = "--providers.swarm ", "--providers.docker.swarmMode=true"
	for _, test := range []struct{ proxies, web, want string }{
		{swarm, "+back", "traefik.swarm.network=edge"},
		{swarm + "--providers.swarm.network=edge", "+back", ""},
		{swarm + "--providers.swarm.network=edge", "+back docker.network=default", "traefik.docker.network=edge"},
		{swarm + "/etc/traefik/traefik.yml", "+back", ""},
		{swarm, ":80", "address on ingress"},
		{swarm + ":443", ":22", "address on ingress"},
		{swarm + ":443", ":80", ""},
		{"--configFile=/a.yml", "+back swarm.network=back", "address on back"},
		{"--providers.docker", "+back http.routers.r.middlewares=m@docker", ""},
		{version2, "+back swarm.network=edge", "traefik.docker.network=edge"},
		{version2, "docker.network=edge swarm.network=edge http.routers.r.rule=Host(`a`,`b`)", ""},
		{swarm + "--core.defaultRuleSyntax=v2", "http.routers.r.rule=Host(`a`,`b`)", ""},
		{swarm + "--providers.docker --providers.file.directory=/a", "http.routers.r.middlewares=m@docker,n@file", ""},
		{swarm, "http.routers.r.middlewares=n@file", "router r names the unknown middleware n@file"},
		{swarm, "http.services.s.middlewares=next-replica@file", "label traefik.http.services.s.middlewares names the unknown"},
		{swarm + "--providers.file.filename=/a.yml", "http.services.s.middlewares=next-replica@file", ""},
		{swarm + "/etc/traefik/traefik.yml", "http.services.s.middlewares=next-replica@file", ""},
		{version2, "http.services.s.middlewares=next-replica@file", "before 3.7"},
		{swarm + "--entrypoints.out.address=:80|" + swarm + "--entrypoints.in.address=:80", "http.routers.r.entrypoints=in", ""},
		{"--providers.swarm.constraints=Label(`a`,`b`)|" + swarm, "+back", "address on back"},
	} {
		lines := strings.Fields("+edge http.routers.r.rule=Host(`a`) http.services.s.loadbalancer.server.port=80 " + test.web)
		services := []*api.Service{service("shop_web", lines...)}
		for i, options := range strings.Split(test.proxies, "|") {
			services = append(services, service(fmt.Sprint(i, "_traefik"), strings.Fields("+edge "+options)...))
		}
		got := ""
		for _, m := range Mistakes(snapshotOf(t, services...), seesAll, nil) {
			got += m.Cause + "; " + m.Remedy
		}
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestOnlyOneStackMayShareATraefikService(t *testing.T) {
	t.Parallel()
	lines := []string{"http.routers.r.rule=Host(`a`)", "http.services.s.loadbalancer.server.port=80"}
	for other, want := range map[string]int{"shop_canary": 0, "copy_web": 2} {
		if got := Mistakes(snapshotOf(t, service("shop_web", lines...), service(other, lines...)), seesAll, nil); len(got) != want {
			t.Errorf("with %s: got %v", other, got)
		}
	}
}

func TestShortNameIsAmbiguousOnlyWhereItNamesAHost(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		"$A=http://web/x": true, "$A=web:80": true, "$A=pg://u:p@web/d": true, "$API_HOST=web": true, "--host web": true,
		"$A=tasks.web:80": true, "$A=server web;": true, "$A=http://web:8000;": true,
		"$ROLE=web": false, "$A=http://shop_web:80": false, "$A=pg://web:12@db/web": false, "$A=http://web.example": false,
		"$A=web:application": false, "$A=me/web:1": false, "$API_HOST=webweb": false, "$ALLOWED_HOSTS=web": false,
	} {
		s := snapshotOf(t, service("shop_front", "+edge", "+back", line), service("shop_worker", "+back", line),
			service("shop_web", "+back"), service("staging_web", "+edge"), service("monitor_probe", "+edge", line))
		if got := Mistakes(s, seesAll, nil); len(got) > 1 || (len(got) == 1) != want {
			t.Errorf("%s: got %v", line, got)
		}
	}
}

func TestSitesBeyondTheLimitAreNamed(t *testing.T) {
	t.Parallel()
	var lines []string
	for i := range maxSites + 1 {
		lines = append(lines, fmt.Sprintf("http.routers.r%d.rule=Host(`h%[1]d`)", i))
	}
	s := snapshotOf(t, service("shop_web", lines...))
	web, _ := s.Services.Get("shop_web")
	if got := Unchecked(s)[web]; !strings.Contains(got, "first 500 sites") {
		t.Errorf("got %q", got)
	}
}
