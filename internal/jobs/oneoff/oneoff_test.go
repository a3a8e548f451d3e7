package oneoff

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

func parseSpec(t *testing.T, text string) *api.ServiceSpec {
	t.Helper()
	spec := &api.ServiceSpec{}
	if err := prototext.Unmarshal([]byte(text), spec); err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestJobSpec(t *testing.T) {
	t.Parallel()
	service := &api.Service{Id: "s", Spec: parseSpec(t, `
		annotations { name: "shop_web" labels [
			{key: "com.docker.stack.namespace" value: "shop"}, {key: "traefik.enable" value: "true"},
			{key: "skep.docker-api" value: "read"}, {key: "skep.local-data" value: "hold"}] }
		replicated { replicas: 2 } update { parallelism: 1 }
		endpoint { ports { target_port: 80 published_port: 80 } }
		task {
			container {
				image: "shop:7" command: "entry" args: "serve" env: ["A=1", "B=2"] hostname: "web" tty: true
				labels { key: "caddy" value: "shop.example.com" } healthcheck { test: ["CMD", "true"] }
				mounts { type: VOLUME source: "{{.Service.Name}}-{{.Task.Slot}}-{{.Node.Hostname}}" target: "/data" }
				secrets { secret_id: "x" } pull_options { registry_auth: "login" }
			}
			networks { target: "net" aliases: "web" } log_driver { name: "none" }
			placement { constraints: "node.role==worker" } resources { swap_bytes { value: 1 } }
		}`)}
	want := parseSpec(t, `
		annotations { name: "shop_web-run-abcdef" labels [
			{key: "com.docker.stack.namespace" value: "shop"}, {key: "skep.one-off" value: "shop_web"},
			{key: "skep.docker-api" value: "read"}, {key: "skep.local-data" value: "hold"}] }
		replicated_job { max_concurrent: 1 total_completions: 1 }
		task {
			container {
				image: "shop:7" command: "entry" args: "migrate" env: ["B=2", "A=3"] healthcheck { test: "NONE" }
				mounts { type: VOLUME source: "shop_web-2-{{.Node.Hostname}}" target: "/data" }
				secrets { secret_id: "x" } pull_options { registry_auth: "login" }
			}
			networks { target: "net" } restart { condition: NONE }
			log_driver { name: "local" options [
				{key: "max-size" value: "100m"}, {key: "max-file" value: "2"}, {key: "compress" value: "false"}] }
			placement { constraints: ["node.role==worker", "node.id==b"] } resources {}
		}`)
	c := looptest.New()
	c.Do(t, func(tx *store.Tx) error {
		return errors.Join(
			tx.Create(&api.Task{Id: "old", ServiceId: "s", Slot: 1, NodeId: "a", DesiredState: api.TaskState_SHUTDOWN}),
			tx.Create(&api.Task{Id: "first", ServiceId: "s", Slot: 2, NodeId: "b", DesiredState: api.TaskState_RUNNING}),
			tx.Create(&api.Task{Id: "second", ServiceId: "s", Slot: 3, NodeId: "c", DesiredState: api.TaskState_RUNNING}))
	})
	before := proto.CloneOf(service)
	request := &skep.RunRequest{Argv: []string{"migrate"}, Env: []string{"A=3"}}
	if got, err := jobSpec(c.Store.Read(), service, request, "abcdefgh"); err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, %v\nwant %v", got, err, want)
	}
	if !proto.Equal(service, before) {
		t.Error("the service was modified")
	}
	request = &skep.RunRequest{Env: []string{"A"}}
	if _, err := jobSpec(c.Store.Read(), service, request, "x"); model.KindOf(err) != model.Invalid {
		t.Errorf("a variable without a value got %v", err)
	}
}

// abandoned returns a cluster with the nodes a and b, and a job that no client follows.
func abandoned(t *testing.T, constraint string, adapt ...func(*api.ServiceSpec)) *looptest.Cluster {
	t.Helper()
	c := looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop(), Loop())
	c.Draw(t, "node a\nnode b")
	web := &api.Service{Spec: parseSpec(t,
		`annotations { name: "web" } task { container { image: "x" } placement { constraints: "`+constraint+`" } }`)}
	spec, err := jobSpec(c.Store.Read(), web, &skep.RunRequest{}, "x")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range adapt {
		f(spec)
	}
	c.Do(t, func(tx *store.Tx) error {
		return tx.Create(&api.Service{
			Id: "job", Spec: spec, SpecVersion: &api.Version{}, JobStatus: &api.JobStatus{JobIteration: &api.Version{}},
		})
	})
	c.Settle(t)
	return c
}

func TestAbandonedJobRunsOnceAndIsRemoved(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *looptest.Cluster){
		"complete": func(t *testing.T, c *looptest.Cluster) { c.Report(t, "t1", api.TaskState_COMPLETE) },
		"failed":   func(t *testing.T, c *looptest.Cluster) { c.Report(t, "t1", api.TaskState_FAILED) },
		"drained": func(t *testing.T, c *looptest.Cluster) {
			c.Draw(t, "node "+c.Tasks()[0].GetNodeId()+" availability=drain")
			c.Settle(t)
			c.Report(t, "t1", api.TaskState_SHUTDOWN)
		},
		"node down": func(t *testing.T, c *looptest.Cluster) {
			c.Draw(t, "node "+c.Tasks()[0].GetNodeId()+" state=down")
			wantJobAfter(t, c, 24*time.Hour, true)
			c.Report(t, "t1", api.TaskState_ORPHANED)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := abandoned(t, "node.role==worker")
			c.Report(t, "t1", api.TaskState_RUNNING)
			wantJobAfter(t, c, 24*time.Hour, true)
			end(t, c)
			wantJobAfter(t, c, keepFor-time.Minute, true)
			if tasks := c.Tasks(); len(tasks) != 1 {
				t.Errorf("the job has %d tasks:\n%s", len(tasks), c.Text())
			}
			c.Lead()
			wantJobAfter(t, c, 2*time.Minute, false)
		})
	}
}

func TestAbandonedJobWithoutNodeIsRemoved(t *testing.T) {
	t.Parallel()
	c := abandoned(t, "node.id==none")
	wantJobAfter(t, c, keepFor-time.Minute, true)
	wantJobAfter(t, c, 2*time.Minute, false)
}

func wantJobAfter(t *testing.T, c *looptest.Cluster, d time.Duration, want bool) {
	t.Helper()
	c.Settle(t)
	c.Wait(d)
	c.Settle(t)
	if _, exists := c.Store.Read().Services.Get("job"); exists != want {
		t.Fatalf("after %v, the job exists: %v\n%s", d, exists, c.Text())
	}
}
