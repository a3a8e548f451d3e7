package history_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/stack/history"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

func contentOf(t *testing.T, f stacktest.Fixture, number int) *skep.StackContent {
	t.Helper()
	s := f.Store.Read()
	content, err := revision.Content(s, "app", revision.List(s, "app")[number-1])
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// mustRestore applies a revision, and returns the services.
func mustRestore(t *testing.T, f stacktest.Fixture, number int) []*api.Service {
	t.Helper()
	server, sent := &history.Server{Store: f.Store, Now: f.Now}, &sentParts{}
	if err := server.ReadRevision(&skep.ReadStackRevisionRequest{Stack: "app", Number: uint64(number)}, sent); err != nil {
		t.Fatal(err)
	}
	return f.MustApply(sent.parts[1:]...).Services // the first part holds the options
}

// sentParts collects what ReadRevision sends.
type sentParts struct {
	grpc.ServerStream
	parts []*skep.StackPart
}

func (s *sentParts) Send(part *skep.StackPart) error {
	s.parts = append(s.parts, part)
	return nil
}

func TestRevisionHasTheUserAndDigestButNoSecretOrLogin(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	image := "web:1@sha256:" + fmt.Sprintf("%064d", 7)
	stack := func(login string) []*skep.StackPart {
		web := stacktest.ContainerService("web", image, 1)
		c := web.Task.GetContainer()
		c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: login}
		c.Secrets = []*api.SecretReference{{SecretName: "key", Target: &api.SecretReference_File{File: &api.FileTarget{Name: "key"}}}}
		return []*skep.StackPart{stacktest.SecretPart("key", "hunter2"), stacktest.ServicePart(web)}
	}
	if first, again := f.MustRecord("a", stack("token1")...), f.MustRecord("a", stack("token1")...); first != 1 || again != 1 {
		t.Errorf("a repeated request recorded %d and %d", first, again)
	}
	f.MustApply(stack("token1")...)
	if number := f.MustDeploy(stack("token2")...); number != 0 {
		t.Errorf("a new login recorded revision %d", number)
	}
	data, _ := proto.Marshal(contentOf(t, f, 1))
	if bytes.Contains(data, []byte("hunter2")) || bytes.Contains(data, []byte("token")) || !bytes.Contains(data, []byte(image)) {
		t.Errorf("the revision holds %v", contentOf(t, f, 1))
	}
	server := &history.Server{Store: f.Store, Now: time.Now}
	response, err := server.ListRevisions(t.Context(), &skep.ListStackRevisionsRequest{Stack: "app"})
	if err != nil {
		t.Fatal(err)
	}
	if list := response.Revisions; len(list) != 1 || list[0].User != "ci" || list[0].Outcome != skep.StackRevision_SUCCEEDED {
		t.Errorf("got %v", list)
	}
}

func TestDeployOfRevertedFilesFollowsARollback(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	web := func(image string) []*skep.StackPart {
		return []*skep.StackPart{stacktest.ServicePart(stacktest.ContainerService("web", image, 1))}
	}
	f.MustDeploy(web("web:1")...)
	failed := f.MustDeploy(web("web:2")...)
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		return revision.SetOutcome(tx, "app", failed, skep.StackRevision_FAILED)
	})
	if err != nil {
		t.Fatal(err)
	}
	rollback := f.Request(web("web:1"))
	rollback.Options.Rollback = true
	rollback.Options.Record = &skep.StackRecord{Id: "undo", Restores: 1}
	if _, err := f.Record(t.Context(), rollback); err != nil {
		t.Fatal(err)
	}
	f.MustApply(web("web:1")...)
	if undone := revision.Undone(revision.List(f.Store.Read(), "app")); undone.GetNumber() != failed {
		t.Fatalf("the rollback has undone %v", undone)
	}

	f.MustDeploy(web("web:1")...)
	if undone := revision.Undone(revision.List(f.Store.Read(), "app")); undone != nil {
		t.Errorf("after a deploy, health would still warn of %v", undone)
	}
	if number := f.MustDeploy(web("web:1")...); number != 0 {
		t.Errorf("a second deploy of the same files recorded revision %d", number)
	}
}

func TestRollbackOfAProcessKeepsItsSecretAndRestoresItsConfig(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 0)
	payload, err := anypb.New(&skep.ProcessSpec{
		Command: "run", Secrets: []*skep.FileReference{{Name: "key"}}, Configs: []*skep.FileReference{{Name: "conf"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	spec := stacktest.ContainerService("web", "", 0)
	spec.Task.Runtime = &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind, Payload: payload}}
	for _, content := range []string{"1", "2", "3"} {
		f.MustDeploy(stacktest.SecretPart("key", content), stacktest.ConfigPart("conf", content), stacktest.ServicePart(spec))
	}
	p, _ := model.Process(mustRestore(t, f, 1)[0].Spec.Task)
	secret, config := p.Secrets[0], p.Configs[0]
	stored, _ := f.Store.Read().Configs.Get(config.Id)
	if secret.Name != "key.v3" || model.FileTarget(secret) != "key" || string(stored.Spec.Data) != "1" || model.FileTarget(config) != "conf" {
		t.Errorf("got %v with config %v", p, stored)
	}
}

// A service that left the files without being pruned keeps an older version of a config.
func TestRollbackRestoresTwoVersionsOfOneConfig(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 0)
	user := func(name string) *skep.StackPart {
		spec := stacktest.ContainerService(name, "web", 0)
		spec.Task.GetContainer().Configs = []*api.ConfigReference{
			{ConfigName: "conf", Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "conf"}}},
		}
		return stacktest.ServicePart(spec)
	}
	f.MustDeploy(stacktest.ConfigPart("conf", "1"), user("a"), user("b"))
	f.MustDeploy(stacktest.ConfigPart("conf", "2"), user("b"))
	for _, later := range [][]string{{"3"}, {"4", "5"}} { // the second time, both versions have been collected
		for _, content := range later {
			f.MustDeploy(stacktest.ConfigPart("conf", content), user("a"), user("b"))
		}
		var got []string
		for _, v := range mustRestore(t, f, 2) {
			config, _ := f.Store.Read().Configs.Get(v.Spec.Task.GetContainer().Configs[0].ConfigId)
			got = append(got, string(config.Spec.Data))
		}
		if !slices.Equal(got, []string{"1", "2"}) {
			t.Errorf("after %v the services have %v", later, got)
		}
	}
}

func TestOneOffJobIsNeitherPrunedNorRecorded(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	web, oneOff := stacktest.ContainerService("web", "web", 1), stacktest.ContainerService("run", "web", 1)
	web.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}}
	oneOff.Task, oneOff.Annotations.Labels[state.OneOffLabel] = web.Task, "web"
	oneOff.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
	job := f.MustApply(stacktest.ServicePart(oneOff)).Services[0]
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		running := proto.CloneOf(slices.Collect(tx.TasksOf(job.Id))[0])
		running.Status.State = api.TaskState_RUNNING
		return tx.Update(running)
	})
	if err != nil {
		t.Fatal(err)
	}
	r := f.Request([]*skep.StackPart{stacktest.ServicePart(web)})
	r.Options.Prune, r.Options.Handover = true, true
	if plan, err := f.Plan(t.Context(), r); err != nil || len(plan.Changes) != 1 {
		t.Errorf("got %v, %v", plan, err)
	}
	if f.MustDeploy(stacktest.ServicePart(web)); len(contentOf(t, f, 1).Services) != 1 {
		t.Errorf("the revision holds %v", contentOf(t, f, 1))
	}
}

func TestNoFieldOfARevisionShowsAPlantedValue(t *testing.T) {
	t.Parallel()
	stacktest.ExpectPlantedValueHidden(t, func(s *store.Snapshot, db, before, after *api.ServiceSpec) string {
		content := func(spec *api.ServiceSpec) *skep.StackContent {
			return &skep.StackContent{Services: []*skep.StackService{{Spec: db}, {Spec: spec}}}
		}
		return fmt.Sprint(history.Compare(s, content(before), content(after)))
	})
}

func TestRollbackLeavesAutomaticUpdatesAsTheyAre(t *testing.T) {
	t.Parallel()
	weekly := state.UpdatePolicy{Schedule: "weekly", MinAge: "7d"}
	for name, c := range map[string]struct{ then, now state.UpdatePolicy }{
		"added":   {now: weekly},
		"removed": {then: weekly},
		"changed": {then: weekly, now: state.UpdatePolicy{Schedule: "daily"}},
	} {
		f := stacktest.New(t, 1)
		for i, policy := range []state.UpdatePolicy{c.then, c.now} {
			web := stacktest.ContainerService("web", fmt.Sprint("web:", i), 1)
			for key, value := range map[string]string{state.AutoUpdateLabel: policy.Schedule, state.AutoUpdateMinAgeLabel: policy.MinAge} {
				if value != "" {
					web.Annotations.Labels[key] = value
				}
			}
			f.MustDeploy(stacktest.ServicePart(web))
		}
		spec := mustRestore(t, f, 1)[0].Spec
		if got := state.UpdatePolicyOf(spec.Annotations.Labels); got != c.now || spec.Task.GetContainer().Image != "web:0" {
			t.Errorf("%s: got %v", name, spec)
		}
	}
}

func TestRollbackKeepsASitePrivate(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	web := stacktest.ContainerService("web", "web:1", 1)
	web.Annotations.Labels["traefik.http.routers.old.rule"] = "Host(`admin`)"
	f.MustDeploy(stacktest.ServicePart(web))
	f.MustApply(privateWeb())
	spec := mustRestore(t, f, 1)[0].Spec
	if !site.Private(spec) || spec.Annotations.Labels["traefik.http.routers.old.middlewares"] != site.AllowName("web") {
		t.Errorf("got %v", spec)
	}
}

// privateWeb returns a service whose site has the key allow.
func privateWeb() *skep.StackPart {
	web := stacktest.ContainerService("web", "web:2", 1)
	web.Annotations.Labels["traefik.http.routers.new.rule"] = "Host(`admin`)"
	site.SetAllowed(web.Annotations.Labels, "web", []string{"192.168.1.0/24"})
	return stacktest.ServicePart(web)
}

func TestRollbackToARevisionWithoutARouterOpensNoPrivateSite(t *testing.T) {
	t.Parallel()
	closed := stacktest.ContainerService("web", "web:1", 1)
	published, enabled := proto.CloneOf(closed), proto.CloneOf(closed)
	published.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 8080, PublishedPort: 8080, PublishMode: api.PortConfig_HOST}}}
	enabled.Annotations.Labels["traefik.enable"] = "true"
	for want, earlier := range map[string]*api.ServiceSpec{"": closed, "publishes its port 8080": published, "default router": enabled} {
		f := stacktest.New(t, 1)
		f.MustDeploy(stacktest.ServicePart(earlier))
		read := func() error {
			server := &history.Server{Store: f.Store, Now: f.Now} // each deploy replaces the store
			return server.ReadRevision(&skep.ReadStackRevisionRequest{Stack: "app", Number: 1}, &sentParts{})
		}
		if err := read(); err != nil {
			t.Errorf("without allow: %v", err)
		}
		f.MustApply(privateWeb())
		err := read()
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestRollbackKeepsTheListOfARemovedService(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	public := stacktest.ContainerService("web", "web:1", 1)
	public.Annotations.Labels["traefik.http.routers.old.rule"] = "Host(`admin`)"
	f.MustDeploy(stacktest.ServicePart(public))
	proxy := stacktest.ContainerService("proxy", "traefik", 1)
	proxy.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 443, PublishedPort: 443, PublishMode: api.PortConfig_HOST}}}
	f.MustDeploy(privateWeb(), stacktest.ServicePart(proxy))
	web, _ := f.Store.Read().Services.Named("web")
	if _, err := f.Control(f.Store).RemoveService(t.Context(), &api.RemoveServiceRequest{ServiceId: web.GetId()}); err != nil {
		t.Fatal(err)
	}
	if spec := mustRestore(t, f, 1)[0].Spec; !site.Private(spec) {
		t.Errorf("got %v", spec)
	}
}

func TestRollbackBringsARemovedSiteBackAsPrivate(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	proxy := stacktest.ContainerService("proxy", "traefik", 1)
	proxy.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 443, PublishedPort: 443, PublishMode: api.PortConfig_HOST}}}
	f.MustDeploy(privateWeb(), stacktest.ServicePart(proxy))
	public := stacktest.ContainerService("web", "web:3", 1)
	public.Annotations.Labels["traefik.http.routers.new.rule"] = "Host(`admin`)"
	f.MustDeploy(stacktest.ServicePart(public), stacktest.ServicePart(proxy))
	web, _ := f.Store.Read().Services.Named("web")
	if _, err := f.Control(f.Store).RemoveService(t.Context(), &api.RemoveServiceRequest{ServiceId: web.GetId()}); err != nil {
		t.Fatal(err)
	}
	isPrivate := func(service *api.Service) bool { return site.Private(service.Spec) }
	if services := mustRestore(t, f, 1); !slices.ContainsFunc(services, isPrivate) {
		t.Errorf("got %v", services)
	}
}
