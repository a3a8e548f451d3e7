package stack

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/revision"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func contentOf(t *testing.T, f fixture, number int) *skep.StackContent {
	t.Helper()
	s := f.Store.Read()
	content, err := revision.Content(s, "app", revision.List(s, "app")[number-1])
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// mustRestore applies a revision, and returns the services.
func mustRestore(t *testing.T, f fixture, number int) []*api.Service {
	t.Helper()
	server, sent := &historyServer{Store: f.Store, Now: f.Now}, &sentParts{}
	if err := server.ReadRevision(&skep.ReadStackRevisionRequest{Stack: "app", Number: uint64(number)}, sent); err != nil {
		t.Fatal(err)
	}
	return f.mustApply(sent.parts[1:]...).Services // the first part holds the options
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
	f := newFixture(t, 1)
	image := "web:1@sha256:" + fmt.Sprintf("%064d", 7)
	stack := func(login string) []*skep.StackPart {
		web := containerService("web", image, 1)
		c := web.Task.GetContainer()
		c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: login}
		c.Secrets = []*api.SecretReference{{SecretName: "key", Target: &api.SecretReference_File{File: &api.FileTarget{Name: "key"}}}}
		return []*skep.StackPart{secretPart("key", "hunter2"), servicePart(web)}
	}
	if first, again := f.mustRecord("a", stack("token1")...), f.mustRecord("a", stack("token1")...); first != 1 || again != 1 {
		t.Errorf("a repeated request recorded %d and %d", first, again)
	}
	f.mustApply(stack("token1")...)
	if number := f.mustDeploy(stack("token2")...); number != 0 {
		t.Errorf("a new login recorded revision %d", number)
	}
	data, _ := proto.Marshal(contentOf(t, f, 1))
	if bytes.Contains(data, []byte("hunter2")) || bytes.Contains(data, []byte("token")) || !bytes.Contains(data, []byte(image)) {
		t.Errorf("the revision holds %v", contentOf(t, f, 1))
	}
	server := &historyServer{Store: f.Store}
	response, err := server.ListRevisions(t.Context(), &skep.ListStackRevisionsRequest{Stack: "app"})
	if err != nil {
		t.Fatal(err)
	}
	if list := response.Revisions; len(list) != 1 || list[0].User != "ci" || list[0].Outcome != skep.StackRevision_SUCCEEDED {
		t.Errorf("got %v", list)
	}
}

func TestRollbackOfAProcessKeepsItsSecretAndRestoresItsConfig(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 0)
	payload, err := anypb.New(&skep.ProcessSpec{
		Command: "run", Secrets: []*skep.FileReference{{Name: "key"}}, Configs: []*skep.FileReference{{Name: "conf"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	spec := containerService("web", "", 0)
	spec.Task.Runtime = &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind, Payload: payload}}
	for _, content := range []string{"1", "2", "3"} {
		f.mustDeploy(secretPart("key", content), configPart("conf", content), servicePart(spec))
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
	f := newFixture(t, 0)
	user := func(name string) *skep.StackPart {
		spec := containerService(name, "web", 0)
		spec.Task.GetContainer().Configs = []*api.ConfigReference{
			{ConfigName: "conf", Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "conf"}}},
		}
		return servicePart(spec)
	}
	f.mustDeploy(configPart("conf", "1"), user("a"), user("b"))
	f.mustDeploy(configPart("conf", "2"), user("b"))
	for _, later := range [][]string{{"3"}, {"4", "5"}} { // the second time, both versions have been collected
		for _, content := range later {
			f.mustDeploy(configPart("conf", content), user("a"), user("b"))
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
	f := newFixture(t, 1)
	web, oneOff := containerService("web", "web", 1), containerService("run", "web", 1)
	web.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}}
	oneOff.Task, oneOff.Annotations.Labels[state.OneOffLabel] = web.Task, "web"
	oneOff.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
	job := f.mustApply(servicePart(oneOff)).Services[0]
	err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		running := proto.CloneOf(slices.Collect(tx.TasksOf(job.Id))[0])
		running.Status.State = api.TaskState_RUNNING
		return tx.Update(running)
	})
	if err != nil {
		t.Fatal(err)
	}
	r := f.request([]*skep.StackPart{servicePart(web)})
	r.options.Prune, r.options.Handover = true, true
	if plan, err := f.plan(t.Context(), r); err != nil || len(plan.Changes) != 1 {
		t.Errorf("got %v, %v", plan, err)
	}
	if f.mustDeploy(servicePart(web)); len(contentOf(t, f, 1).Services) != 1 {
		t.Errorf("the revision holds %v", contentOf(t, f, 1))
	}
}
