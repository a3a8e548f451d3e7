package sitehold_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/examples/https"
	"skep/internal/sites/sitehold"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// swarm is the ordinary case: Skep's proxy, a held site with its database and a stopped worker, and another project's site.
type swarm struct {
	services    map[string]*api.ServiceSpec
	tasks       []*api.Task
	held        []string
	unconfirmed []string
}

func (s *swarm) add(name string, networks ...string) *api.ServiceSpec {
	stack, short, _ := strings.Cut(name, "_")
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: stack}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: short}}},
	}
	for _, network := range networks {
		spec.Task.Networks = append(spec.Task.Networks, &api.NetworkAttachmentConfig{Target: network, Aliases: []string{short}})
	}
	s.services[name] = spec
	return spec
}

func (s *swarm) labels(name string) map[string]string { return s.services[name].Annotations.Labels }

func (s *swarm) container(name string) *api.ContainerSpec {
	return s.services[name].Task.GetContainer()
}

func (s *swarm) addSite(name string, networks ...string) {
	s.add(name, networks...)
	s.labels(name)["traefik.http.routers."+name+".rule"] = "Host(`" + name + ".example`)"
}

func (s *swarm) addJob(name, network string) {
	s.add(name, network).Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}}
}

func (s *swarm) attach(network string) *api.Task {
	t := &api.Task{Id: "attached", Spec: &api.TaskSpec{
		Runtime:  &api.TaskSpec_Attachment{Attachment: &api.NetworkAttachmentSpec{}},
		Networks: []*api.NetworkAttachmentConfig{{Target: network}},
	}}
	s.tasks = append(s.tasks, t)
	return t
}

func (s *swarm) addProxyOption(option string) {
	s.container("proxy_traefik").Args = append(s.container("proxy_traefik").Args, option)
}

func newSwarm() *swarm {
	s := &swarm{services: map[string]*api.ServiceSpec{}, held: []string{"shop_web", "shop_db"}}
	s.add("proxy_traefik", "proxy")
	proxy := s.container("proxy_traefik")
	proxy.Mounts = []*api.Mount{{Source: "/var/run/docker.sock"}}
	proxy.Configs = []*api.ConfigReference{{ConfigId: "file", Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "/retry.yaml"}}}}
	for line := range strings.Lines(https.Proxy()) {
		if option, found := strings.CutPrefix(strings.TrimSpace(line), "- --"); found {
			s.addProxyOption("--" + strings.Fields(option)[0])
		}
	}
	s.addSite("shop_web", "proxy", "shop_default")
	s.add("shop_db", "shop_default")
	s.add("shop_worker", "shop_default")
	s.labels("shop_worker")[state.StackStoppedLabel] = "true"
	s.addJob("shop_migrate", "shop_default")
	s.addSite("blog_app", "proxy")
	s.container("blog_app").Env = []string{"SHOP=https://web.example/", "ROLE=web", "DATABASE=postgres://db:5432"}
	return s
}

func (s *swarm) create(tx *store.Tx) error {
	file := &api.ConfigSpec{Annotations: &api.Annotations{Name: "file"}, Data: []byte(https.Proxy())}
	errs := []error{tx.Create(&api.Config{Id: "file", Spec: file})}
	for _, name := range []string{"proxy", "shop_default"} {
		errs = append(errs, tx.Create(&api.Network{Id: name, Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: name}}}))
	}
	for name, spec := range s.services {
		errs = append(errs, tx.Create(&api.Service{Id: name, Spec: spec}))
	}
	for _, t := range s.tasks {
		errs = append(errs, tx.Create(t))
	}
	return errors.Join(append(errs, sitehold.Begin(tx, "shop", "night", s.held, time.Now()))...)
}

func TestOtherWaysIn(t *testing.T) {
	t.Parallel()
	const (
		unheld  = "service shop_web has a route that its proxy is not known to hold"
		traefik = "service proxy_traefik can reach service shop_web"
		blog    = "service blog_app can reach service shop_web"
		worker  = "service shop_worker can reach service shop_db; service shop_worker can reach service shop_web"
	)
	for name, c := range map[string]struct {
		change func(*swarm)
		want   string
	}{
		"the ordinary case":  {func(*swarm) {}, ""},
		"a silent proxy":     {func(s *swarm) { s.unconfirmed = []string{"shop_web"} }, unheld},
		"a site is left out": {func(s *swarm) { s.held = []string{"shop_db"} }, unheld},
		"the routing mesh": {func(s *swarm) {
			s.services["shop_web"].Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 80}}}
		}, "service shop_web publishes a port"},
		"a port on one address": {func(s *swarm) {
			state.SetHostSettings(s.container("shop_db"), state.HostSettings{Ports: []state.HostPort{{Published: "5432"}}})
		}, "service shop_db publishes a port"},
		"the host's network": {func(s *swarm) { s.add("shop_db", "host") }, "service shop_db uses the host's network"},
		"the virtual IP": {func(s *swarm) { s.labels("shop_web")["traefik.swarm.lbswarm"] = "true" },
			"service shop_web has Traefik's label lbswarm"},
		"a bridge": {func(s *swarm) {
			state.SetHostSettings(s.container("shop_db"), state.HostSettings{Networks: []state.LocalNetwork{{Name: "lan"}}})
		}, "service shop_db is on a local network"},
		"a worker runs": {func(s *swarm) { delete(s.labels("shop_worker"), state.StackStoppedLabel) }, worker},
		"a worker has yet to exit": {func(s *swarm) {
			s.tasks = []*api.Task{{Id: "t", ServiceId: "shop_worker", Status: &api.TaskStatus{State: api.TaskState_RUNNING}}}
		}, worker},
		"a scheduled job": {func(s *swarm) {
			s.addJob("blog_import", "proxy")
			s.labels("blog_import")[state.ScheduleLabel] = "@daily"
		}, "service blog_import can reach service shop_web"},
		"a Caddy":          {func(s *swarm) { s.add("edge_caddy", "proxy") }, "service edge_caddy can reach service shop_web"},
		"a second Traefik": {func(s *swarm) { s.addSite("edge_traefik", "proxy") }, "service edge_traefik can reach service shop_web"},
		"a site on the project's network": {func(s *swarm) { s.addSite("blog_app", "proxy", "shop_default") },
			"service blog_app can reach service shop_db; " + blog},
		"a database on the proxy's network": {func(s *swarm) { s.add("shop_db", "proxy") },
			"service blog_app can reach service shop_db"},
		"a site names the service": {func(s *swarm) { s.container("blog_app").Env = []string{"API=http://shop_web/"} }, blog},
		"a site names its alias":   {func(s *swarm) { s.container("blog_app").Args = []string{"--api=web:80"} }, blog},
		"a label names it": {func(s *swarm) {
			s.labels("blog_app")["traefik.http.middlewares.login.forwardauth.address"] = "http://shop_web:80/verify"
		}, traefik},
		"a folder of routes":     {func(s *swarm) { s.addProxyOption("--providers.file.directory=/routes") }, traefik},
		"another provider":       {func(s *swarm) { s.addProxyOption("--providers.redis.endpoints=redis:6379") }, traefik},
		"a standalone container": {func(s *swarm) { s.attach("proxy") }, "a container on the network proxy can reach service shop_web"},
		"a task's own container": {func(s *swarm) { state.SetAttachedFor(s.attach("proxy"), "t") }, ""},
	} {
		s, st := newSwarm(), store.NewLocal(store.Config{Now: time.Now})
		c.change(s)
		step := func(write func(*store.Tx) error, want string) {
			if err := st.Update(t.Context(), write); err != nil {
				t.Fatal(name, err)
			}
			if got := strings.Join(sitehold.OtherWaysIn(st.Read(), "shop", "night", []string{"shop_web", "shop_db"}), "; "); got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
		step(s.create, "its visitors were not held")
		step(func(tx *store.Tx) error { return sitehold.Settle(tx, "shop", "night", s.unconfirmed) }, c.want)
		step(func(tx *store.Tx) error { return sitehold.Begin(tx, "shop", "night", s.held, time.Now()) }, c.want)
		step(func(tx *store.Tx) error { return sitehold.Release(tx, "shop", "night", time.Now()) }, "its visitors were not held")
	}
}
