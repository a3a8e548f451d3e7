package dashboard

import (
	"fmt"
	"html/template"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

func TestProblemsComeFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	fine, big, down := newService("fine", 1), newService("big", 3), newNode("w1")
	fine.Spec.Annotations.Labels[model.StackLabel], big.Spec.Annotations.Labels[model.StackLabel] = "aaa", "zzz"
	big.Spec.Task.Resources.Reservations.MemoryBytes = 64 << 30
	down.Status.State = api.NodeStatus_DOWN
	f.create(down, fine, big, newTask(fine, 1, "m1", api.TaskState_RUNNING, ""))
	for slot := range 3 {
		f.create(newTask(big, slot+1, "", api.TaskState_PENDING, "no suitable node"))
	}
	overview := f.page("/")
	f.inOrder(overview, `health bad"`, "Service big is down (and 1 more problem).", "One manager: if it fails",
		`"/services/big">service big`, "no suitable node", `"/nodes/w1">node host-w1 is down`, "there is one manager",
		"zzz", "0 of 1 converged", "aaa", "1 of 1 converged")
	for _, text := range []string{"host-w1 is down", "service big", "no suitable node"} {
		if n := strings.Count(overview, text); n != 1 {
			t.Errorf("the overview has %q %d times:\n%s", text, n, overview)
		}
	}
	f.page("/services", "no suitable node")
	if page := f.page("/services/big", "insufficient resources", "2 more not running"); strings.Count(page, "None of the 2 nodes") != 1 {
		t.Errorf("want one explanation for three equal tasks:\n%s", page)
	}
	f.page("/tasks/big-2", "None of the 2 nodes")
	f.page("/services/gone", "This service does not exist")
}

func TestBannerIsAsSevereAsTheWorstProblem(t *testing.T) {
	t.Parallel()
	problem := func(severity skep.Problem_Severity) []*skep.Problem {
		return []*skep.Problem{{Severity: severity, What: "web lacks tasks", ServiceId: "web"}}
	}
	const healthy, warning = skep.ClusterHealthResponse_HEALTHY, skep.ClusterHealthResponse_WARNING
	for _, test := range []struct {
		report   *skep.ClusterHealthResponse
		tone     tone
		headline string
	}{
		{&skep.ClusterHealthResponse{State: healthy, Headline: "Fine."}, toneGood, "Fine."},
		{&skep.ClusterHealthResponse{State: healthy, Headline: "Soon.", Problems: problem(skep.Problem_NOTE)}, toneBusy, "Soon."},
		{&skep.ClusterHealthResponse{State: warning, Headline: "Down.", Problems: problem(skep.Problem_CRITICAL)}, toneBad, "Down."},
		{&skep.ClusterHealthResponse{Verdict: "No report."}, toneWarning, "No report."},
	} {
		if b := newBanner(request{}, test.report); b.State.Tone != test.tone || b.Headline != test.headline || b.Verdict == b.Headline {
			t.Errorf("%v: got %+v", test.report, b)
		}
	}
}

func TestPendingServiceStatesItsCauseOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 2)
	web.Spec.Task.Placement = &api.Placement{Constraints: []string{"node.labels.disk==ssd"}}
	const cause = "no suitable node (scheduling constraints not satisfied on 2 nodes)"
	f.create(web, newNode("w1"), newTask(web, 1, "", api.TaskState_PENDING, cause), newTask(web, 2, "", api.TaskState_PENDING, cause))
	page := f.page("/services/web", "; likewise")
	if strings.Count(page, "constraints not satisfied") != 1 || strings.Count(page, "does not meet") != 1 {
		t.Errorf("the page repeats itself:\n%s", page)
	}
}

func TestInternalLabelsAreHidden(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 0)
	web.Spec.Annotations.Labels = map[string]string{
		model.StackLabel: "shop", "com.docker.stack.image": "app", state.ComposeLabel: "true",
		state.StopDelayLabel: "5s", "traefik.enable": "true",
	}
	f.create(web)
	if page := f.page("/services/web", state.StopDelayLabel, "traefik.enable"); strings.Count(page, "</dt><dd>true") != 1 ||
		strings.Contains(page, "com.docker") {
		t.Errorf("the page has internal labels:\n%s", page)
	}
}

func TestOverviewWithoutALeader(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 1)
	f.create(web, newTask(web, 1, "", api.TaskState_PENDING, "no suitable node"))
	f.leaderless.Store(true)
	f.page("/", "no quorum", "cannot reach m2, m3", "--force-new-cluster", "/services/web", "no suitable node")
	f.page("/services/web", `role="alert">This manager has no leader`)
}

func TestManagersKeepTheirNamesWithoutALeader(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.create(newNode("m2"), newNode("m3"))
	f.leaderless.Store(true)
	f.page("/", "host-m1 <i>reachable", "host-m2 <i>unreachable", "host-m3 <i>unknown")
}

func TestNothingIsCurrentWithoutALeader(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 1)
	web.Spec.Annotations.Labels[model.StackLabel] = "shop"
	f.create(web, newTask(web, 1, "m1", api.TaskState_RUNNING, ""))
	for path, state := range map[string]string{
		"/": "converged", "/services": "converged", "/services/web": "converged", "/stacks/shop": "converged",
		"/nodes": "ready", "/nodes/m1": "ready", "/tasks/web-1": "running", "/search?q=web.1": "running",
	} {
		f.leaderless.Store(false)
		f.page(path, `good">`+state)
		f.leaderless.Store(true)
		page := f.page(path, `idle">last known: `+state)
		if page = strings.Replace(page, `good">host-m1 <i>reachable`, "", 1); strings.Contains(page, `good"`) {
			t.Errorf("%s shows something as working:\n%s", path, page)
		}
	}
	f.page("/services/web", "Last known: 1/1 tasks running")
	f.page("/tasks/web-1", "<b>Last known: ")
}

func TestGlobalServiceWithANodeDown(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	agent, down := newService("agent", 0), newNode("w1")
	agent.Spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}}
	down.Status.State = api.NodeStatus_DOWN
	lost := newTask(agent, 0, "w1", api.TaskState_RUNNING, "")
	lost.Id, lost.DesiredState = "lost", api.TaskState_SHUTDOWN
	f.create(agent, down, lost, newTask(agent, 0, "m1", api.TaskState_RUNNING, ""))
	f.inOrder(f.page("/services"), "0 of 1 converged", "1/2 (1 unknown)", `warning">unknown`, "node host-w1 is down")
	f.page("/services/agent", "1/2 tasks running, 1 unknown.", "node host-w1 is down")
}

func TestSearchListsRunningAndNewerTasksFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web, down := newService("web", 1), newNode("w1")
	down.Status.State = api.NodeStatus_DOWN
	f.create(web, down)
	add := func(id, node string, state api.TaskState) {
		task := newTask(web, 1, node, state, "")
		task.Id = id
		f.create(task)
	}
	add("a-running", "m1", api.TaskState_RUNNING)
	add("b-lost", "w1", api.TaskState_RUNNING)
	for i := range maxSearchHits {
		add(fmt.Sprintf("c-failed-%02d", i), "m1", api.TaskState_FAILED)
	}
	add("d-running", "m1", api.TaskState_RUNNING)
	add("e-starting", "m1", api.TaskState_STARTING)
	f.inOrder(f.page("/search?q=web.1"), "d-running", "a-running", "e-starting", "b-lost", "c-failed-24", "c-failed-23", "4 more matches")
}

func TestPairedMachineIsOneNode(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	swarmd, web := newNode("swarmd"), newService("web", 2)
	swarmd.Role = api.NodeRole_MANAGER
	f.create(pair.WithRecord(swarmd, pair.Record{Engine: "engine"}), pair.WithRecord(newNode("engine"), pair.Record{Swarmd: "swarmd"}),
		web, newTask(web, 1, "engine", api.TaskState_RUNNING, ""), newTask(web, 2, "swarmd", api.TaskState_RUNNING, ""))
	if page := f.page("/nodes", "host-engine", "manager", "×2", "0.5 of 4", "2GiB of 8GiB"); strings.Count(page, "<article") != 2 {
		t.Errorf("want boxes for m1 and the pair:\n%s", page)
	}
	for _, page := range []string{f.page("/nodes/engine", "web.1", "web.2"), f.page("/services/web", "/nodes/engine")} {
		if strings.Contains(page, pair.LabelPrefix) || strings.Contains(page, "/nodes/swarmd") {
			t.Errorf("the page shows the pairing:\n%s", page)
		}
	}
}

func TestDrainProgress(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web, n := newService("web", 1), newNode("w1")
	web.Spec.Annotations.Labels[state.MinAvailableLabel] = "1"
	n.Spec.Availability = api.NodeSpec_DRAIN
	task := model.WithMove(newTask(web, 1, "w1", api.TaskState_RUNNING, ""), model.Move{Deadline: time.Now().Add(time.Hour)})
	f.create(web, n, task)
	reason := orchestrator.NewMoveReporter(f.store.Read(), time.Now()).On(task).GetReason()
	if reason == "" {
		t.Fatal("the move is not blocked")
	}
	f.page("/nodes", "draining", "<i>moving</i>")
	f.page("/nodes/w1", template.HTMLEscapeString(reason))
}

func TestSearchAndPaging(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", rowsPerPage+1)
	web.Spec.Annotations.Labels[model.StackLabel] = "shop"
	f.create(web, newService("db", 0))
	for slot := range rowsPerPage + 1 {
		f.create(newTask(web, slot+1, "m1", api.TaskState_RUNNING, ""))
	}
	if page := f.page("/search?q=+SHOP", "/services/web"); strings.Contains(page, "/services/db") {
		t.Errorf("db matches:\n%s", page)
	}
	f.page("/search?q=host-m", "/nodes/m1")
	f.page("/search?q=web-51", "web.51")
	f.page("/search?q=web.51", "/tasks/web-51")
	f.page("/search?q=web.51.web-5", "/tasks/web-51")
	f.page("/search?q=missing", "Nothing matches")
	for _, number := range []string{"", "0", "-1", "x"} {
		f.page("/services/web?page="+number, "1–50 of 51", `href="?page=2"`, ">web.50<")
	}
	for _, number := range []string{"2", "99999999999999999999"} {
		f.page("/services/web?page="+number, "51–51 of 51", `href="?page=1"`, ">web.51<")
	}
}

func TestUserTextStaysText(t *testing.T) {
	t.Parallel()
	const markup = "\"><script>x</script>\u202e"
	f := newFixture(t)
	web, n := newService("web", 1), newNode("w1")
	web.Spec.Annotations.Labels = map[string]string{model.StackLabel: markup, markup: markup}
	web.Spec.Task.GetContainer().Image = markup
	web.Spec.Task.GetContainer().Mounts = []*api.Mount{{Source: markup, Target: markup}}
	n.Description.Hostname, n.Status.Message, n.Spec.Annotations = markup, markup, web.Spec.Annotations
	f.create(web, n, newTask(web, 1, "w1", api.TaskState_REJECTED, markup))
	for _, path := range []string{
		"/", "/services", "/services/web", "/nodes", "/nodes/w1", "/tasks/web-1", "/search?q=<script>",
		stackLink(markup).Path,
	} {
		if page := f.page(path, `&lt;script&gt;x&lt;/script&gt;\u202e`); strings.Contains(page, "<script") || strings.Contains(page, "\u202e") {
			t.Errorf("%s:\n%s", path, page)
		}
	}
}

// largeSwarm has 100,000 tasks. Half belong to one service, and the others to 1,000. Some are
// pending. text is used for all hostnames, images and errors, and for many labels.
func largeSwarm(t testing.TB, nodes int, text string) *fixture {
	const services = 1000
	f := newFixture(t)
	labels := map[string]string{}
	for i := range 2 * maxLabels {
		labels[fmt.Sprint(i, text)] = text
	}
	var objects []store.Object
	for i := range nodes {
		n := newNode(fmt.Sprint("n", i))
		n.Description.Hostname = text
		objects = append(objects, n)
	}
	for i := range services + 1 {
		replicas := 50
		if i == 0 {
			replicas = 50_000
		}
		svc := newService(fmt.Sprintf("s%062d", i), replicas, "KEY=value")
		svc.Id, svc.Spec.Task.GetContainer().Image = fmt.Sprint("s", i), text
		objects = append(objects, svc)
		for slot := 1; slot <= replicas; slot++ {
			task := newTask(svc, slot, fmt.Sprint("n", (i+slot)%nodes), api.TaskState_RUNNING, "")
			if slot <= 60 && i <= 60 {
				task.NodeId, task.Status = "", &api.TaskStatus{State: api.TaskState_PENDING, Err: text}
			}
			objects = append(objects, task)
		}
		if svc.Spec.Annotations = (&api.Annotations{Name: serviceName(svc), Labels: map[string]string{model.StackLabel: fmt.Sprint(i/10, text)}}); i == 0 {
			svc.Spec.Annotations.Labels = labels
			for key := range labels {
				svc.Spec.Networks = append(svc.Spec.Networks, &api.NetworkAttachmentConfig{Target: key})
			}
		}
	}
	f.create(objects...)
	return f
}

func largePages() []string {
	return []string{"/", "/services", "/services/s0", "/services/s0?page=500", "/nodes", "/nodes/n1", "/tasks/s0-1", "/search?q=s0-10", "/search"}
}

func TestPagesOfALargeSwarmAreSmall(t *testing.T) {
	t.Parallel()
	for nodes, section := range map[int]string{19: `id="losses"`, 1000: `id="problems"`} {
		// In real time, a slow machine would show the overview without the health report.
		synctest.Test(t, func(t *testing.T) {
			f := largeSwarm(t, nodes, strings.Repeat(`"`, 600)) // each character is escaped as five
			for _, path := range largePages() {
				wanted := []string{"&#34;"}
				if path == "/" {
					wanted = append(wanted, section)
				}
				if size := len(f.page(path, wanted...)); size >= 500_000 {
					t.Errorf("with %d nodes, %s has %d bytes", nodes, path, size)
				}
			}
		})
	}
}

// BenchmarkPages renders each page without a cached summary, as after a change.
func BenchmarkPages(b *testing.B) {
	for _, nodes := range []int{5, 1000} {
		f := largeSwarm(b, nodes, "some ordinary text")
		for _, path := range largePages() {
			b.Run(fmt.Sprintf("nodes=%d%s", nodes, path), func(b *testing.B) {
				size, start := 0, cpuTime()
				for b.Loop() {
					f.server.summary.Store(nil)
					size = len(f.page(path))
				}
				b.ReportMetric(float64((cpuTime()-start).Milliseconds())/float64(b.N), "cpu-ms/op")
				b.ReportMetric(float64(size)/1000, "KB")
			})
		}
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
