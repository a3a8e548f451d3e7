package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
)

// Every confidential value in these tests contains "leak".
func TestPlanHidesCredentialsInEveryField(t *testing.T) {
	t.Parallel()
	stack := func(leak string) []*skep.StackPart {
		web := stacktest.ContainerService("web", "web", 1)
		web.Annotations.Labels["traefik.http.middlewares.m.basicauth.users"] = "me:hash-" + leak
		web.Annotations.Labels["traefik.http.routers.web.rule"] = "Host(`example.com`)"
		web.Task.LogDriver = &api.Driver{Name: "splunk", Options: map[string]string{"splunk-token": "option-" + leak}}
		c := web.Task.GetContainer()
		c.Env = []string{"DOMAIN=example.com", "REDIS_PASS=variable-" + leak}
		c.Args = []string{"--requirepass", "variable-" + leak, "postgres://me:url-" + leak + "@db"}
		c.Healthcheck = &api.HealthConfig{Test: []string{"CMD-SHELL", "check -a secret-" + leak}}
		c.Secrets = []*api.SecretReference{{SecretName: "key", Target: &api.SecretReference_File{File: &api.FileTarget{Name: "key"}}}}
		c.Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "share", Target: "/share", VolumeOptions: &api.Mount_VolumeOptions{
			DriverConfig: &api.Driver{Options: map[string]string{"o": "username=me,password=mount-" + leak + ",vers=3"}},
		}}}
		return []*skep.StackPart{stacktest.SecretPart("key", "secret-"+leak+"\n"), stacktest.ServicePart(web)}
	}
	f := stacktest.New(t, 1)
	created := f.MustPlan(stack("leak1")...).String()
	applied := &skep.StackPlan{Changes: f.MustApply(stack("leak1")...).Changes}
	for _, plan := range []string{created, applied.String(), f.MustPlan(stack("leak2")...).String()} {
		if strings.Contains(plan, "leak") || !strings.Contains(plan, "password=[hidden],vers=3") || !strings.Contains(plan, "[--requirepass, [hidden], postgres://me:[hidden]@db]") {
			t.Errorf("got %s", plan)
		}
	}
	if !strings.Contains(created, "Host(`example.com`)") {
		t.Errorf("the domain is hidden in %s", created)
	}
}

func TestProblemsHideEnvironmentValues(t *testing.T) {
	t.Parallel()
	f, web := stacktest.New(t, 1), stacktest.ContainerService("web", "web", 1)
	web.Task.GetContainer().Env = []string{"A=leak{{leak"}
	r := f.Request([]*skep.StackPart{stacktest.ServicePart(web)})
	for _, r.Options.ShowEnv = range []bool{false, true} {
		plan, err := f.Plan(t.Context(), r)
		if text := plan.String(); err != nil || !strings.Contains(text, "environment variable A") || strings.Contains(text, "leak") != r.Options.ShowEnv {
			t.Errorf("with ShowEnv %t: %s, %v", r.Options.ShowEnv, text, err)
		}
	}
}

func TestProblemShowsTheNameOfItsObject(t *testing.T) {
	t.Parallel()
	web := stacktest.ContainerService("web", "web", 1)
	web.Task.GetContainer().Env = []string{"QUEUE=billing-events"}
	plan := stacktest.New(t, 1).MustPlan(stacktest.ServicePart(web), stacktest.ServicePart(stacktest.ContainerService("billing-events.1", "worker", 1)))
	stacktest.ExpectRefusal(t, plan, `service name "billing-events.1" is not valid`)
}
