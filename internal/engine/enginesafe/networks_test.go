package enginesafe

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"skep/api"
)

func TestWhatAnEngineCanUse(t *testing.T) {
	t.Parallel()
	for text, usable := range map[string]bool{
		`driver_state { name: "overlay" } ipam { driver { name: "default" } }`: true,
		`driver_state { name: "host" } ipam { driver {} }`:                     true,
		`driver_state { name: "macvlan" }`:                                     true,
		`spec { ipam { configs { subnet: "10.60.0.0/24" } } }`:                 false,
		`ipam { driver { name: "default" } }`:                                  false,
		`driver_state { name: "overlay" }`:                                     false,
		`driver_state { name: "macvlan" } ipam {}`:                             false,
		`spec { ingress: true } driver_state { name: "weave" }`:                false,
	} {
		var n api.Network
		if err := prototext.Unmarshal([]byte(text), &n); err != nil {
			t.Fatal(err)
		}
		attached := []*api.NetworkAttachment{{Network: &n}}
		task := func(state api.TaskState) *api.Task {
			return &api.Task{Networks: attached, Status: &api.TaskStatus{State: state}}
		}
		if got := TaskProblem(task(api.TaskState_PREPARING)); (got == "") != usable {
			t.Errorf("%s: got the problem %q", text, got)
		}
		if got := TaskProblem(task(api.TaskState_RUNNING)); got != "" {
			t.Errorf("%s: a running task has the problem %q", text, got)
		}
		if got := Node(&api.Node{Attachments: attached}).GetAttachments(); (len(got) == 1) != usable {
			t.Errorf("%s: the node keeps the attachments %v", text, got)
		}
	}
	if TaskProblem(&api.Task{Networks: []*api.NetworkAttachment{{}}}) == "" {
		t.Error("an attachment without a network is accepted")
	}
}
