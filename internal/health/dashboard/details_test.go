package dashboard

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

func TestServicePageShowsTheSpec(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 0)
	task, container := web.Spec.Task, web.Spec.Task.GetContainer()
	for range maxSettingValues + 2 {
		container.Mounts = append(container.Mounts, &api.Mount{Source: "/srv", Target: "/data", Readonly: true})
	}
	container.Secrets = []*api.SecretReference{{SecretName: "tls-key"}}
	container.Configs = []*api.ConfigReference{{ConfigName: "site"}}
	task.Networks = []*api.NetworkAttachmentConfig{{Target: "n1", Aliases: []string{"www"}}}
	task.Placement = &api.Placement{Constraints: []string{"node.role==worker"}}
	task.Resources.Limits = &api.Resources{MemoryBytes: 2 << 30}
	web.Spec.Update = &api.UpdateConfig{Parallelism: 2, Order: api.UpdateConfig_START_FIRST}
	f.create(web, &api.Network{Id: "n1", Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: "front"}}})
	f.inOrder(f.page("/services/web"), "Mount", "bind /srv at /data, read-only", "2 more", "Secret", "tls-key",
		"Config", "site", "Network", "front, alias www", "Constraint", "node.role==worker", "Limit memory", "2GiB",
		"Restart<", "any, after 5s", "Updates", "2 at once, start-first", "Rollbacks", "1 at once, stop-first")
}

func TestCrashLoopHistory(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 1)
	web.Spec.Task.GetContainer().Image += "@sha256:0123456789abcdef"
	for i, id := range []string{"first", "second"} {
		task := newTask(web, 1, "m1", api.TaskState_FAILED, id+" exit")
		task.Id, task.DesiredState = id, api.TaskState_SHUTDOWN
		task.Status.Timestamp = timestamppb.New(time.Date(2026, 1, 2, 3, 4, i, 0, time.UTC))
		f.create(task)
	}
	waiting := newTask(web, 1, "m1", api.TaskState_READY, "")
	waiting.DesiredState = api.TaskState_READY
	state.SetCrashes(waiting, 2)
	f.create(web, waiting)
	const cause = "last attempt failed: second exit"
	f.inOrder(f.page("/services/web"), "<dt>Restarts</dt><dd>2<", `id="tasks"`, ">web-1<", "@0123456<",
		">second<", `class="exact" datetime="2026-01-02T03:04:01Z"`, ">first<", `datetime="2026-01-02T03:04:00Z"`, "first exit")
	f.page("/tasks/web-1", cause)
	f.page("/nodes/m1", cause)
}

func TestFailingServiceStatesEachCauseOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 2)
	web.Spec.Task.Restart = &api.RestartPolicy{Condition: api.RestartPolicy_ANY, Delay: durationpb.New(time.Hour)}
	f.create(web)
	for slot := 1; slot <= 2; slot++ {
		for i, cause := range []string{"out of memory", "out of memory", "exit 7", "exit 7", "exit 7"} {
			task := newTask(web, slot, "m1", api.TaskState_FAILED, cause)
			task.Id, task.DesiredState, task.Status.Timestamp = fmt.Sprint("t", slot, i), api.TaskState_SHUTDOWN, timestamppb.Now()
			f.create(task)
		}
		waiting := newTask(web, slot, "m1", api.TaskState_READY, "")
		waiting.DesiredState = api.TaskState_READY
		state.SetCrashes(waiting, 5)
		f.create(waiting)
	}
	page := f.page("/services/web", `badge bad">down`, "The next attempt is at")
	f.inOrder(page, `id="rollout"`, "exit 7", `id="tasks"`, "as at the top", "out of memory", "the same")
	if strings.Count(page, "exit 7") != 1 || strings.Count(page, "out of memory") != 2 {
		t.Errorf("want the current cause once, and the earlier one once for each replica:\n%s", page)
	}
}

func TestOutputOfAFailedHealthCheck(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 1, "A_TOKEN=confidential")
	web.Spec.Task.Restart = &api.RestartPolicy{Condition: api.RestartPolicy_NONE}
	task := newTask(web, 1, "m1", api.TaskState_FAILED, "task: non-zero exit (137): dockerexec: unhealthy container")
	task.DesiredState = api.TaskState_SHUTDOWN
	f.create(web, task)
	f.await("/services/web", "The health check printed", "service&#39;s &lt;[hidden]&gt;")
	f.await("/tasks/web-1", "The health check printed", "task&#39;s &lt;[hidden]&gt;")
}

func TestOutputOfAHealthCheckDoesNotPassToTheNextServiceOfThatName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		ctx, cancel := context.WithCancel(t.Context())
		open := request{httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), fixtureManager{f}, f.store.Read(), time.Now(), &polls{}}
		defer open.polls.running.Wait()
		defer cancel()
		f.server.checkOutput(open, "old", "", redactor{})
		synctest.Wait()
		if f.server.checkOutput(open, "old", "", redactor{}) == "" {
			t.Fatal("the output has not arrived")
		}
		if output := f.server.checkOutput(open, "new", "", redactor{}); output != "" {
			t.Errorf("the new service has the output %q", output)
		}
	})
}

func TestNodeBarsShowRealUse(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 1)
	f.create(web, newNode("w1"), newTask(web, 1, "m1", api.TaskState_RUNNING, ""))
	f.page("/nodes", "CPUs reserved", "0.25 of 4") // silent nodes do not delay the page
	f.stats.Store(&skep.StatsResponse{
		Machines:    []*skep.MachineStats{{NodeId: "m1", CpuPercent: 37.4, MemoryBytes: 7680 << 20, MemoryTotalBytes: 8 << 30}},
		SilentNodes: []*skep.SilentNode{{NodeId: "w1", Reason: "it has no swarmd"}},
	})
	f.await("/", "CPU used", "37% of 4 cores, 0.25 reserved", `value="37"`, "7.5GiB of 8GiB, 1GiB reserved", `class="bad" value="94"`,
		"host-w1", "CPUs reserved")
	f.await("/nodes/w1", "not measured: it has no swarmd")
}

func TestUsage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 4, "A_TOKEN=confidential")
	f.create(web, newNode("w1"), newTask(web, 4, "w1", api.TaskState_RUNNING, ""))
	for slot := range 3 {
		f.create(newTask(web, slot+1, "m1", api.TaskState_RUNNING, ""))
	}
	f.page("/services/web", "measuring…", "web.4") // silent nodes do not delay the page
	stats := &skep.StatsResponse{
		Tasks: []*skep.TaskStats{
			{TaskId: "web-1", CpuPercent: 1.5, MemoryBytes: 1 << 20, MemoryLimitBytes: 8 << 20},
			{TaskId: "web-2", CpuPercent: 2, MemoryBytes: 2 << 20},
			{TaskId: "web-3", Name: "web.3", Error: "confidential"},
			{TaskId: "stopped", CpuPercent: 50},
		},
		SilentNodes: []*skep.SilentNode{{NodeId: "w1", Reason: "it has no swarmd"}},
	}
	f.stats.Store(stats)
	f.await("/services/web", "<dd>3.5%", "<dd>3MiB", "node host-w1 did not answer: it has no swarmd",
		"web.3 was not measured: [hidden]", "1.5%", "1MiB / 8MiB", "2.0%")
	if page := f.await("/tasks/web-2", "<dd>2.0%", "<dd>2MiB"); strings.Contains(page, "unmeasured") {
		t.Errorf("the task's page has notes on other tasks:\n%s", page)
	}
	f.leaderless.Store(true)
	f.page("/services/web", "not measured without a leader")
}

func TestLargeServiceIsNotMeasured(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", maxMeasuredTasks+1)
	f.create(web)
	for slot := range maxMeasuredTasks + 1 {
		f.create(newTask(web, slot+1, "m1", api.TaskState_RUNNING, ""))
	}
	f.page("/services/web", "over 250 tasks")
	f.page("/tasks/web-1", "over 250 tasks")
}

func TestStackPage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 0, "A_TOKEN=confidential")
	web.Spec.Annotations.Labels[model.StackLabel] = "shop"
	f.create(web, newService("other", 0))
	f.page("/stacks/shop", "/services/web", "There are no revisions")
	for _, r := range []*skep.StackRevision{
		{RecordId: "a", User: "ci", Outcome: skep.StackRevision_SUCCEEDED, Message: "<b>confidential"},
		{RecordId: "b", Outcome: skep.StackRevision_FAILED},
		{RecordId: "c", Rollback: true, Restores: 1},
	} {
		content := &skep.StackContent{Services: []*skep.StackService{{Spec: web.Spec}}}
		if r.Outcome == skep.StackRevision_FAILED {
			content.Services[0].Spec = newService("web", 0, "A_TOKEN=undone-value").Spec
		}
		if err := revision.Add(t.Context(), f.store, "shop", r, content); err != nil {
			t.Fatal(err)
		}
	}
	failed := &skep.StackDeploy{Id: "b", Stack: "shop", Revision: 2, Phase: skep.StackDeploy_ENDED, Cause: "web rejects undone-value"}
	if err := f.store.Update(t.Context(), func(tx *store.Tx) error { return collection.Deploys().Put(tx, failed) }); err != nil {
		t.Fatal(err)
	}
	f.page("/", "Last backup: none", "<h2>Problems</h2>", `"/stacks/shop">the deployment of stack shop was rolled back`)
	f.page("/stacks/shop", "Automatic updates", "app:1 was undone: [hidden]", "Next: app:1 at Sun")
	f.leaderless.Store(true)
	page := f.page("/stacks/shop")
	f.inOrder(page, "Revision 3", "unfinished", "Rollback to 1", "Revision 2", "failed", "web rejects [hidden]",
		"Revision 1", "succeeded", ">ci<", "&lt;b&gt;[hidden]")
	if strings.Contains(page, "/services/other") {
		t.Errorf("the page has a service of no stack:\n%s", page)
	}
	f.page("/stacks/gone", "This stack does not exist")
}

func TestScheduledJob(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	job := newService("dump", 0, "A_TOKEN=confidential")
	job.Spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{TotalCompletions: 1}}
	job.Spec.Annotations.Labels[state.ScheduleLabel] = "@daily"
	job.JobStatus = &api.JobStatus{JobIteration: &api.Version{Index: 2}}
	task := newTask(job, 0, "m1", api.TaskState_FAILED, "")
	task.JobIteration = job.JobStatus.JobIteration
	at := func(minute int) *timestamppb.Timestamp {
		return timestamppb.New(time.Date(2026, 1, 2, 3, minute, 0, 0, time.UTC))
	}
	record, err := state.JobScheduleResource(&skep.JobSchedule{
		ServiceId: "dump", Name: "dump", Expression: "@daily", Timezone: "Europe/Paris", NextAt: at(59),
		Runs: []*skep.JobRun{
			{Result: skep.JobRun_SKIPPED, ScheduledAt: at(20), Times: 3},
			{
				Result: skep.JobRun_FAILED, Number: 2, Error: "confidential",
				ScheduledAt: at(10), StartedAt: at(10), EndedAt: at(25),
			},
			{Result: skep.JobRun_SUCCEEDED, Number: 1, StartedAt: at(0), EndedAt: at(1)},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	f.create(job, task, record)
	page := f.page("/services/dump")
	f.inOrder(page, `badge bad">failed`, "The last run failed. Next run at", "03:59:00Z", "@daily", "Europe/Paris", "[hidden]",
		"No run", "skipped 3 times", "03:20:00Z", "Run 2", "failed", "15m0s", "/tasks/dump-0", "as at the top",
		"Run 1", "on request", "succeeded", "failure, after 5s, at most 3 times")
	overview := f.page("/", `"/services/dump">the last run of job dump failed`, "0 of 1 converged", `badge bad">failed`, "next <time")
	if strings.Count(overview, "run 2 failed") != 1 || strings.Contains(page+overview, "confidential") {
		t.Errorf("want the failure once, and redacted:\n%s\n%s", overview, page)
	}
}

func TestRunningJobIsNotCurrentWithoutALeader(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	job := newService("dump", 0)
	job.Spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{TotalCompletions: 1}}
	job.Spec.Annotations.Labels[state.ScheduleLabel] = "@daily"
	job.JobStatus = &api.JobStatus{JobIteration: &api.Version{Index: 2}}
	now := timestamppb.Now()
	record, err := state.JobScheduleResource(&skep.JobSchedule{
		ServiceId: "dump", Name: "dump", Expression: "@daily",
		Runs: []*skep.JobRun{
			{Result: skep.JobRun_RUNNING, Number: 2, StartedAt: now},
			{Result: skep.JobRun_SUCCEEDED, Number: 1, StartedAt: now, EndedAt: now},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	f.create(job, record)
	f.leaderless.Store(true)
	f.inOrder(f.page("/services/dump"), "Run 2", `idle">last known: running`, "Run 1", `good">succeeded`)
}

func TestNodePageShowsDiskAndClaims(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.create(newService("db", 0), pair.WithRecord(newNode("swarmd"), pair.Record{Engine: "engine"}),
		pair.WithRecord(newNode("engine"), pair.Record{Swarmd: "swarmd"}))
	for _, c := range []*skep.VolumeClaim{
		{Volume: "data", Source: "data", Service: "db", Slot: 1, NodeId: "engine"},
		{Volume: "elsewhere", Source: "elsewhere", Service: "db", Slot: 2, NodeId: "m1"},
		{
			Volume: "old", Source: "old", Service: "gone", Slot: 1, NodeId: "engine",
			State: skep.VolumeClaim_LEFT_BEHIND, MovedToNodeId: "m1", MovedToHostname: "host-m1",
		},
	} {
		claim, err := state.VolumeClaimResource(c)
		if err != nil {
			t.Fatal(err)
		}
		f.create(claim)
	}
	f.disk.Store(&skep.EngineDisk{
		NodeId: "engine", Path: "/var/lib/docker", UsedPercent: 91, Low: true, Error: "no reply",
		ImageDisks: []*skep.EngineDisk{{Path: "/images", UsedPercent: 40}},
	})
	page := f.await("/nodes/swarmd", "/var/lib/docker", "91% full", "last known: no reply", `class="bad" value="91"`,
		"Image disk <code>/images", "40% full", ">data<", "idle", `"/services/db">db.1`, ">old<", "left behind",
		`<td>gone.1, moved to <a href="/nodes/m1">host-m1`)
	if strings.Contains(page, "elsewhere") {
		t.Errorf("the page has a claim on another node:\n%s", page)
	}
	if page := f.page("/nodes/m1", "elsewhere"); strings.Contains(page, `id="disk"`) {
		t.Errorf("a node without an engine has a disk:\n%s", page)
	}
}

func TestStackPageShowsVolumesAndHostnames(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	db := newService("db", 0)
	db.Spec.Annotations.Labels[model.StackLabel] = "shop"
	db.Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==m1"}}
	f.create(db)
	for _, c := range []*skep.VolumeClaim{
		{Volume: "data", Service: "db", NodeId: "m1"},
		{Volume: "old", Service: "shop_gone", NodeId: "removed", Hostname: "birch"},
		{Volume: "foreign", Service: "blog_db", NodeId: "m1"},
	} {
		c.Source, c.Slot = c.Volume, 1
		claim, err := state.VolumeClaimResource(c)
		if err != nil {
			t.Fatal(err)
		}
		f.create(claim)
	}
	page := f.page("/stacks/shop", "Last good backup", ">data<", `<a href="/nodes/m1">host-m1`, ">old<", "<td>birch</td>")
	if strings.Contains(page, "foreign") {
		t.Errorf("the page has a volume of another stack:\n%s", page)
	}
	f.page("/services/db", "node == host-m1")
	const text = "task agent.m1 on host-m1 needs node.id != m1 or node.id==gone"
	const want = "task agent.host-m1 on host-m1 needs node != host-m1 or node.id==gone"
	if got := withHostnames(f.store.Read(), text); got != want {
		t.Errorf("got %q", got)
	}
}

func TestEffectsAreListedUnderTheirCause(t *testing.T) {
	t.Parallel()
	s := newFixture(t).store.Read()
	got, _ := problems(s, []*skep.Problem{
		{Id: "a", What: "web is down", ServiceId: "web", CausedBy: "node"},
		{Id: "b", What: "db is down", ServiceId: "db", CausedBy: "a drain, which is no problem"},
		{Id: "node", What: "m1 is down", NodeId: "m1"},
		{What: "a problem from an older leader"},
	}, newRedactors(s))
	want := []problemRow{
		{What: link{"db is down", "/services/db"}},
		{What: link{"m1 is down", "/nodes/m1"}, Effects: []link{{"web is down", "/services/web"}}},
		{What: link{Text: "a problem from an older leader"}},
	}
	equal := func(a, b problemRow) bool { return a.What == b.What && slices.Equal(a.Effects, b.Effects) }
	if !slices.EqualFunc(got, want, equal) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
