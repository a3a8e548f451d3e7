package dashboard

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/testing/plant"
	"skep/model"
	"skep/model/template"
)

// Every confidential value in this test contains "leak", which no response may.
func TestConfidentialValuesAppearNowhere(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 3, "A_TOKEN=leak-current", "B_TOKEN=quoted\"leak", "C_TOKEN=leak-line-1\nleak-line-2", "D_TOKEN=leak-{{.Task.Slot}}-leak")
	container := web.Spec.Task.GetContainer()
	container.Args, container.Command = []string{"leak-argument"}, []string{"leak-command"}
	container.Secrets = []*api.SecretReference{{SecretId: "secret", SecretName: "secret"}}
	container.Mounts = []*api.Mount{{Target: "/leak-current", VolumeOptions: &api.Mount_VolumeOptions{
		DriverConfig: &api.Driver{Options: map[string]string{"o": "leak-option"}},
	}}}
	container.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: "leak-registry"}
	web.PreviousSpec = newService("web", 3, "A_TOKEN=leak-previous").Spec
	echo := `leak-current leak-previous leak-older "quoted\"leak" leak-line-2 leak-2-leak leak-secret leak-registry ` +
		`SWMTKN-1-leak-leak SWMKEY-1-leak+leak SKEPUI-1-leak-leak postgres://me:leak@db`
	web.Spec.Annotations.Labels = map[string]string{"note": echo, "leak-current": "", "traefik.http.middlewares.m.basicauth.users": "me:leak",
		"skep.backup.command": `["mongodump","--password","leak-label"]`}
	web.UpdateStatus = &api.UpdateStatus{State: api.UpdateStatus_PAUSED, Message: echo, StartedAt: timestamppb.Now()}
	older := newTask(newService("web", 3, "A_TOKEN=leak-older"), 1, "m1", api.TaskState_FAILED, echo)
	clipped := newTask(web, 3, "m1", api.TaskState_FAILED, strings.Repeat(".", maxMessageLen-6)+"leak-current")

	// A template error quotes only the start of a long value.
	process := &skep.ProcessSpec{Command: "/bin/app", Args: []string{"leak-argument"}, Env: []string{"E=" + strings.Repeat("leak", 50) + "{{.Missing}}"}}
	_, templateErr := template.Data{}.Process(process)
	payload, _ := anypb.New(process)
	job := newService("job", 1)
	job.Spec.Task.Runtime = &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: model.ProcessKind, Payload: payload}}

	f.create(&api.Secret{Id: "secret", Spec: &api.SecretSpec{Data: []byte("leak-secret\n")}},
		web, older, clipped, newTask(web, 2, "m1", api.TaskState_ASSIGNED, echo), job, newTask(job, 1, "m1", api.TaskState_REJECTED, templateErr.Error()))
	responses := map[string]string{}
	for _, path := range []string{"/", "/services", "/services/web", "/services/job", "/nodes/m1", "/tasks/web-1", "/tasks/web-2", "/tasks/job-1", "/search?q=web", "/search?q=job-1"} {
		responses[path] = f.page(path, redact.Hidden)
	}
	next := f.stream("/logs?service=web")
	f.logs <- &api.LogMessage{Context: &api.LogContext{TaskId: "web-2"}, Data: []byte(echo + "\n")}
	for open := true; open && responses["logs"] == ""; {
		var e event
		if e, open = next(); len(e.Lines) > 0 {
			responses["logs"] = fmt.Sprint(e.Lines)
		}
	}
	if !strings.Contains(responses["logs"], "postgres://me:"+redact.Hidden+"@db") {
		t.Errorf("logs: %q", responses["logs"])
	}
	for name, response := range responses {
		if i := strings.Index(response, "leak"); i >= 0 {
			t.Errorf("%s: …%.200s", name, response[max(i-100, 0):])
		}
	}
	f.page("/search?q=leak-current", "Nothing matches")
}

func TestNoFieldOfASpecShowsAPlantedValue(t *testing.T) {
	t.Parallel()
	f, base := newFixture(t), newService("web", 1, "DB_ROOT_PASSWORD=horse-staple")
	number := 0
	for path, spec := range plant.Each(base.Spec, "xhorse-staple") {
		switch path.String() {
		case "annotations.name", "task.container.image", "task.generic.kind", "task.generic.payload.command":
			continue // they say what runs
		}
		if generic := spec.GetTask().GetGeneric(); generic != nil {
			generic.Kind = model.ProcessKind
		}
		number++
		name := fmt.Sprint("web", number)
		spec.Annotations.Name = name
		service := &api.Service{Id: name, Spec: spec, PreviousSpec: base.Spec}
		f.create(service, newTask(service, 1, "m1", api.TaskState_RUNNING, ""))
		if strings.Contains(f.page("/services/"+name)+f.page("/tasks/"+name+"-1"), "horse-staple") {
			t.Errorf("a page shows the value in %s", path)
		}
	}
}

func TestRedactionKeepsTextReadable(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.create(newService("postgres", 1, "PW=1", "AUTH=true", "PASSWORD=postgres", "EMPTY_KEY=", "INHERITED",
		"SHORT_KEY=abcd", "LONG_KEY=abcd-efgh", "OVERLAP_KEY=gh-ijkl", "LEVEL=error", "DB_HOST=database"))
	redactor := redactorOf(f.store.Read(), "postgres")
	for text, want := range map[string]string{
		"task postgres.1 exited with 1: true":         "task postgres.1 exited with 1: true",
		"error: could not connect to database":        "error: could not connect to database",
		"PW=1 EMPTY_KEY= INHERITED":                   "PW=[hidden] EMPTY_KEY= INHERITED",
		"abcd-efgh-ijkl abcd":                         "[hidden] [hidden]",
		"environment variable HOME is not set":        "environment variable HOME is not set",
		`invalid environment variable "X=a\x00b"`:     "invalid environment variable [hidden]",
		"invalid environment variable: =value":        "invalid environment variable: [hidden]",
		"see http://host:80/a@b and user@example.com": "see http://host:80/a@b and user@example.com",
	} {
		if got := redactor.message(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// A stack deploy removes old versions of a secret while their tasks are still in the history.
func TestLogsOfATaskWithARemovedSecretAreWithheld(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web, older := newService("web", 2), newService("web", 2)
	older.Spec.Task.GetContainer().Secrets = []*api.SecretReference{{SecretId: "removed", SecretName: "password"}}
	f.create(web, newTask(older, 1, "m1", api.TaskState_SHUTDOWN, ""), newTask(web, 2, "m1", api.TaskState_RUNNING, ""))
	source, _ := newLogSource(f.store.Read(), "web", "")
	lines := source.lines(f.store.Read(), []*api.LogMessage{
		{Context: &api.LogContext{TaskId: "web-1"}, Data: []byte("leak\n")}, {Context: &api.LogContext{TaskId: "web-2"}, Data: []byte("shown\n")},
	})
	if len(lines) != 1 || lines[0].Text != "shown" {
		t.Errorf("got %v", lines)
	}
	if source, reason := newLogSource(f.store.Read(), "", "web-1"); source != nil || !strings.Contains(reason, "secret that was removed") {
		t.Errorf("the task's page says %q", reason)
	}
}

func TestLongLogLineIsClipped(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	web := newService("web", 1, "A_TOKEN=confidential")
	f.create(web, newTask(web, 1, "m1", api.TaskState_RUNNING, ""))
	source, _ := newLogSource(f.store.Read(), "web", "")
	var messages []*api.LogMessage
	for _, part := range []string{strings.Repeat(".", 16<<10) + "confi", "dential\n", "\x1b[31mnext\x1b[0m\a\b\r\n"} {
		messages = append(messages, &api.LogMessage{Context: &api.LogContext{TaskId: "web-1"}, Data: []byte(part)})
	}
	lines := source.lines(f.store.Read(), messages)
	if len(lines) != 2 || lines[0].Text != strings.Repeat(".", maxLogLineLen)+"…" || lines[1].Text != `next\b` {
		t.Errorf("got %.50v", lines)
	}
}
