package servicecmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
)

func TestSlotNameResolvesToCurrentTask(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ why, tasks, name, want string }{
		{why: "nothing is there", name: "web.1"},
		{why: "the only one", name: "web.2", want: "t1", tasks: `1 RUNNING RUNNING
			2 RUNNING RUNNING`},
		{why: "the one that is wanted, before a newer one that is not", name: "web.1", want: "t0", tasks: `1 RUNNING RUNNING
			1 FAILED SHUTDOWN`},
		{why: "the one that takes over, before the one that ends", name: "web.1", want: "t1", tasks: `1 RUNNING SHUTDOWN
			1 PREPARING READY`},
		{why: "the newest of the history", name: "web.1", want: "t1", tasks: `1 FAILED SHUTDOWN
			1 FAILED SHUTDOWN`},
		{why: "slot ten is not slot one", name: "web.1", tasks: "10 RUNNING RUNNING"},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			got, ok := inSlot(c.name, parseTasks(t, c.tasks))
			if got.GetId() != c.want || ok != (c.want != "") {
				t.Errorf("got %q, %t; want %q", got.GetId(), ok, c.want)
			}
		})
	}
}

// parseTasks parses lines of "slot state desired [error]", oldest first.
func parseTasks(t *testing.T, lines string) []*api.Task {
	t.Helper()
	var tasks []*api.Task
	for line := range strings.Lines(lines) {
		var slot uint64
		var state, desired string
		if _, err := fmt.Sscan(line, &slot, &state, &desired); err != nil {
			t.Fatalf("task %q: %v", line, err)
		}
		problem := strings.Join(strings.Fields(line)[3:], " ")
		at := timestamppb.New(time.Unix(int64(len(tasks)), 0))
		tasks = append(tasks, &api.Task{
			Id: fmt.Sprint("t", len(tasks)), Slot: slot, Meta: &api.Meta{CreatedAt: at},
			ServiceAnnotations: &api.Annotations{Name: "web"},
			DesiredState:       api.TaskState(api.TaskState_value[desired]),
			Status:             &api.TaskStatus{State: api.TaskState(api.TaskState_value[state]), Err: problem, Timestamp: at},
		})
	}
	return tasks
}

func TestPortOfBothAddressFamiliesIsListedOnce(t *testing.T) {
	t.Parallel()
	got := portTexts([]*api.PortConfig{{PublishedPort: 80}, {PublishedPort: 80}, {PublishedPort: 443}})
	if strings.Join(got, ",") != "80/tcp,443/tcp" {
		t.Errorf("got %q", got)
	}
}
