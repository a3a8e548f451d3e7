package model_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

func TestSameNodeForAgentIgnoresReportedFields(t *testing.T) {
	t.Parallel()
	node := parse(&api.Node{}, `id: "n" spec { availability: ACTIVE }`)
	for change, want := range map[string]bool{
		``:                                true,
		`status { state: DOWN }`:          true,
		`description { hostname: "h" }`:   true,
		`meta { version { index: 7 } }`:   true,
		`spec { availability: DRAIN }`:    false,
		`role: MANAGER`:                   false,
		`attachments { addresses: "::" }`: false,
	} {
		other := proto.CloneOf(node)
		proto.Merge(other, parse(&api.Node{}, change))
		if model.SameNodeForAgent(node, other) != want || model.SameNodeForAgent(other, node) != want {
			t.Errorf("with %q: want same %v", change, want)
		}
	}
	if !model.SameNodeForAgent(nil, nil) || model.SameNodeForAgent(node, nil) || model.SameNodeForAgent(nil, node) {
		t.Error("nil must equal only nil")
	}
}
