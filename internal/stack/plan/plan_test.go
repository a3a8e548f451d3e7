package plan_test

import (
	"crypto/rand"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

func TestPlanReportsEveryInvalidObjectOnce(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Screen = func(request proto.Message) error {
		if request.(*api.CreateServiceRequest).Spec.Annotations.Name == "screened" {
			return model.Errorf(model.Precondition, "not during a takeover")
		}
		return nil
	}
	user, awaited, reserved := stacktest.ContainerService("user", "web", 1), stacktest.ServicePart(stacktest.ContainerService("awaited", "web", 1)), stacktest.SecretPart("reserved", "x")
	user.Task.GetContainer().Secrets = []*api.SecretReference{{SecretName: "empty"}}
	awaited.GetService().AwaitedToComplete = true
	reserved.GetSecret().Annotations.Labels[state.VersionOfLabel] = "other"
	plan := f.MustPlan(stacktest.SecretPart("empty", ""), reserved, stacktest.ServicePart(user), stacktest.ServicePart(&api.ServiceSpec{Annotations: stacktest.Named("bare")}),
		awaited, stacktest.ServicePart(stacktest.ContainerService("screened", "web", 1)))
	var names []string
	for _, p := range plan.Problems {
		names = append(names, p.Name)
	}
	if got := strings.Join(names, " "); got != "empty reserved bare awaited screened" || len(plan.Changes) > 0 {
		t.Errorf("got %v", plan)
	}
}

func TestPlanStopsSimulatingAtItsLimit(t *testing.T) {
	t.Parallel()
	plan := stacktest.New(t, 1).MustPlan(stacktest.ServicePart(stacktest.ContainerService("web", "web", 1_000_000)))
	if !plan.Truncated || plan.Changes[0].Started > 40_000 {
		t.Errorf("truncated: %t after %d tasks", plan.Truncated, plan.Changes[0].Started)
	}
}

// BenchmarkPlan plans a new image for 100 services of 3 replicas on 5 nodes.
func BenchmarkPlan(b *testing.B) {
	f := stacktest.New(b, 5)
	stack := func(image string) (parts []*skep.StackPart) {
		for i := range 100 {
			parts = append(parts, stacktest.ServicePart(stacktest.ContainerService(fmt.Sprint("s", i), image, 3)))
		}
		return parts
	}
	f.MustApply(stack("web:1")...)
	for b.Loop() {
		if plan := f.MustPlan(stack("web:2")...); len(plan.Changes[99].Replaced) != 3 {
			b.Fatal(plan.Changes[99])
		}
	}
}

// The test does not run in parallel, because it reads the allocation counters of the process.
func TestPlanIsLinearWithTenRevisions(t *testing.T) {
	cost := func(services int) (objects, bytes float64) {
		f := stacktest.New(t, 5)
		stack := func(prefix, image string) (parts []*skep.StackPart) {
			for i := range services {
				name := fmt.Sprint("s", i)
				if i%5 == 0 {
					name = prefix + name
				}
				spec := stacktest.ContainerService(name, image, 1)
				c := spec.Task.GetContainer()
				c.Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: fmt.Sprint("v", i), Target: "/data"}}
				c.Configs = []*api.ConfigReference{
					{ConfigName: fmt.Sprint("c", i), Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "conf"}}},
				}
				parts = append(parts, stacktest.ConfigPart(fmt.Sprint("c", i), image), stacktest.ServicePart(spec))
			}
			return parts
		}
		f.MustDeploy(stack("old", "web:1")...)
		s := f.Store.Read()
		content, err := revision.Content(s, "app", revision.List(s, "app")[0])
		if err != nil {
			t.Fatal(err)
		}
		for range revision.Kept - 1 {
			r := &skep.StackRevision{RecordId: rand.Text(), Outcome: skep.StackRevision_SUCCEEDED}
			if err := revision.Add(t.Context(), f.Store, "app", r, content); err != nil {
				t.Fatal(err)
			}
		}
		r := f.Request(stack("renamed", "web:2"))
		r.Options.Prune, r.Options.Handover = true, true
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		plan, err := f.Plan(t.Context(), r)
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
