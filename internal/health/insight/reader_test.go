package insight

import (
	"context"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/store"
)

const password = "line one\nline two"

// readerFor returns a reader for the service web, whose task t ended with status on a node that replies with check.
func readerFor(t *testing.T, status *api.TaskStatus, check *skep.NodeCheck) Reader {
	t.Helper()
	container := &api.ContainerSpec{Env: []string{"DB_PASSWORD=" + password}}
	spec := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}
	s := store.NewLocal(store.Config{})
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		return errors.Join(
			tx.Create(pair.WithRecord(&api.Node{Id: "a"}, pair.Record{Swarmd: "d"})),
			tx.Create(pair.WithRecord(&api.Node{Id: "d"}, pair.Record{Engine: "a"})),
			tx.Create(&api.Service{Id: "web", Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "web"}, Task: spec}}),
			tx.Create(&api.Task{Id: "t", ServiceId: "web", NodeId: "a", Spec: spec, Status: status, DesiredState: api.TaskState_RUNNING}))
	})
	if err != nil {
		t.Fatal(err)
	}
	return Reader{Snapshot: s.Read(), Ask: func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error) {
		if check == nil {
			return nil, errors.New("its swarmd does not know this request")
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Check{Check: check}}, nil
	}}
}

func unhealthy() *api.TaskStatus {
	return &api.TaskStatus{State: api.TaskState_FAILED, Err: "task: non-zero exit (137): dockerexec: unhealthy container"}
}

func TestOutputIsOneSafeLine(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("é", 400)
	for _, c := range []struct{ output, prefix, suffix string }{
		{"no reply\r\n\tfrom db\n", "no reply from db", "db"},
		{"\x1b[31m\u009b2Jgone", `\u009b2Jgone`, "gone"},
		{"login with " + password + " failed", "login with [hidden] [hidden] failed", "failed"},
		{long + " the error", "…é", "é the error"},
		{strings.Repeat("\x00", 400), "…", `\x00`},
		{"start " + strings.Repeat(long, 100), "start é", "é…"},
	} {
		e := &skep.TaskExplanation{TaskId: "t"}
		readerFor(t, unhealthy(), &skep.NodeCheck{Killed: true, Output: c.output}).AddToTask(t.Context(), e)
		got := e.CheckOutput
		if !strings.HasPrefix(got, c.prefix) || !strings.HasSuffix(got, c.suffix) || len(got) > maxOutput || !utf8.ValidString(got) {
			t.Errorf("%.40q: got %q, want %q to %q", c.output, got, c.prefix, c.suffix)
		}
	}
}

func TestOnlyAKilledTaskGetsAnOutput(t *testing.T) {
	t.Parallel()
	killed, exitedZero := &skep.NodeCheck{Killed: true, Output: "503"}, &api.TaskStatus{State: api.TaskState_COMPLETE}
	for name, c := range map[string]struct {
		status      *api.TaskStatus
		check       *skep.NodeCheck
		output, why string
	}{
		"killed":               {unhealthy(), killed, "503", ""},
		"killed, and exited 0": {exitedZero, killed, "503", "; the last task to exit was killed by its health check"},
		"exited 0":             {exitedZero, &skep.NodeCheck{}, "", ""},
		"crashed":              {&api.TaskStatus{State: api.TaskState_FAILED, Err: "task: non-zero exit (1)"}, killed, "", ""},
		"older node":           {unhealthy(), nil, "", ""},
	} {
		p := &skep.Problem{ServiceId: "web"}
		readerFor(t, c.status, c.check).AddToProblems(t.Context(), []*skep.Problem{{Id: "one-manager"}, p})
		if p.CheckOutput != c.output || p.Why != c.why {
			t.Errorf("%s: got %v, want %q and %q", name, p, c.output, c.why)
		}
	}
}

func TestFailingCheckIsShownBeforeItKills(t *testing.T) {
	t.Parallel()
	for reached, want := range map[api.TaskState]string{
		api.TaskState_PREPARING: "", api.TaskState_STARTING: "503", api.TaskState_RUNNING: "503", api.TaskState_COMPLETE: "",
	} {
		r := readerFor(t, &api.TaskStatus{State: reached}, &skep.NodeCheck{Output: "503"})
		task, service := &skep.TaskExplanation{TaskId: "t"}, &skep.ServiceExplanation{ServiceId: "web"}
		r.AddToTask(t.Context(), task)
		r.AddToService(t.Context(), service)
		if task.CheckOutput != want || service.CheckOutput != want || task.Verdict+service.Verdict != "" {
			t.Errorf("%s: got %v and %v, want only the output %q", reached, task, service, want)
		}
	}
}
