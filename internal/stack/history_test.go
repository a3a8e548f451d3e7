package stack

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"runtime"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/stack/revision"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func configPart(name, data string) *skep.StackPart {
	return &skep.StackPart{Part: &skep.StackPart_Config{Config: &api.ConfigSpec{Annotations: named(name), Data: []byte(data)}}}
}

// mustRecord records a revision as the user "ci", and returns its number.
func (f fixture) mustRecord(id string, parts ...*skep.StackPart) uint64 {
	f.tb.Helper()
	r := f.request(parts)
	r.options.Record = &skep.StackRecord{Id: id}
	number, err := f.record(access.With(f.tb.Context(), access.Admin("ci")), r)
	if err != nil {
		f.tb.Fatal(err)
	}
	return number
}

func (f fixture) mustDeploy(parts ...*skep.StackPart) uint64 {
	f.tb.Helper()
	number := f.mustRecord(rand.Text(), parts...)
	f.mustApply(parts...)
	return number
}

func (f fixture) content(number int) *skep.StackContent {
	f.tb.Helper()
	s := f.Store.Read()
	content, err := revision.Content(s, "app", revision.List(s, "app")[number-1])
	if err != nil {
		f.tb.Fatal(err)
	}
	return content
}

// mustRestore applies a revision, and returns the services.
func (f fixture) mustRestore(number int) []*api.Service {
	f.tb.Helper()
	parts, err := restoringParts(f.Store.Read(), f.content(number), false)
	if err != nil {
		f.tb.Fatal(err)
	}
	return f.mustApply(parts...).Services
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
	data, _ := proto.Marshal(f.content(1))
	if bytes.Contains(data, []byte("hunter2")) || bytes.Contains(data, []byte("token")) || !bytes.Contains(data, []byte(image)) {
		t.Errorf("the revision holds %v", f.content(1))
	}
	if list := readHistory(f.Store.Read(), "app", false).revisions; len(list) != 1 || list[0].User != "ci" || list[0].Outcome != skep.StackRevision_SUCCEEDED {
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
	p, _ := model.Process(f.mustRestore(1)[0].Spec.Task)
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
		for _, v := range f.mustRestore(2) {
			config, _ := f.Store.Read().Configs.Get(v.Spec.Task.GetContainer().Configs[0].ConfigId)
			got = append(got, string(config.Spec.Data))
		}
		if !slices.Equal(got, []string{"1", "2"}) {
			t.Errorf("after %v the services have %v", later, got)
		}
	}
}

func TestClientWithoutHandoverPrunesFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.mustApply(servicePart(containerService("old", "web", 1)))
	r := f.request([]*skep.StackPart{servicePart(containerService("new", "web", 1))})
	r.options.Prune = true
	response, err := f.newDeployment(r, f.Store).apply(t.Context())
	if err != nil || response.Changes[0].Action != skep.StackChange_REMOVE || len(response.Services) != 1 {
		t.Errorf("got %v, %v", response, err)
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
	if f.mustDeploy(servicePart(web)); len(f.content(1).Services) != 1 {
		t.Errorf("the revision holds %v", f.content(1))
	}
}

// The test does not run in parallel, because it reads the allocation counters of the process.
func TestPlanIsLinearWithTenRevisions(t *testing.T) {
	cost := func(services int) (objects, bytes float64) {
		f := newFixture(t, 5)
		stack := func(prefix, image string) (parts []*skep.StackPart) {
			for i := range services {
				name := fmt.Sprint("s", i)
				if i%5 == 0 {
					name = prefix + name
				}
				spec := containerService(name, image, 1)
				c := spec.Task.GetContainer()
				c.Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: fmt.Sprint("v", i), Target: "/data"}}
				c.Configs = []*api.ConfigReference{
					{ConfigName: fmt.Sprint("c", i), Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "conf"}}},
				}
				parts = append(parts, configPart(fmt.Sprint("c", i), image), servicePart(spec))
			}
			return parts
		}
		f.mustDeploy(stack("old", "web:1")...)
		for range revision.Kept - 1 {
			r := &skep.StackRevision{RecordId: rand.Text(), Outcome: skep.StackRevision_SUCCEEDED}
			if err := revision.Add(t.Context(), f.Store, "app", r, f.content(1)); err != nil {
				t.Fatal(err)
			}
		}
		r := f.request(stack("renamed", "web:2"))
		r.options.Prune, r.options.Handover = true, true
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		plan, err := f.plan(t.Context(), r)
		runtime.ReadMemStats(&after)
		changed := slices.DeleteFunc(plan.GetChanges(), func(c *skep.StackChange) bool {
			return c.Kind != store.KindService.String() || len(c.Replaced)+len(c.Stopped) != 1
		})
		if err != nil || len(changed) != services {
			t.Fatalf("the plan ends the tasks of %d of %d services: %v", len(changed), services, err)
		}
		return float64(after.Mallocs-before.Mallocs) / float64(services), float64(after.TotalAlloc-before.TotalAlloc) / float64(services)
	}
	fewObjects, fewBytes := cost(100)
	objects, bytes := cost(500)
	t.Logf("per service: %.0f allocations and %.0f bytes at 100, %.0f and %.0f at 500", fewObjects, fewBytes, objects, bytes)
	if objects > 1.3*fewObjects || bytes > 1.3*fewBytes {
		t.Error("the cost per service grows with the stack")
	}
}
