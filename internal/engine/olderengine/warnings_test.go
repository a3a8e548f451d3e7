package olderengine

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"

	"skep/api"
)

type nodeLister struct {
	api.ControlClient
	nodes *api.ListNodesResponse
}

func (l nodeLister) ListNodes(context.Context, *api.ListNodesRequest, ...grpc.CallOption) (*api.ListNodesResponse, error) {
	return l.nodes, nil
}

func TestWarningsNameOlderEngines(t *testing.T) {
	t.Parallel()
	control := nodeLister{nodes: &api.ListNodesResponse{}}
	if err := prototext.Unmarshal([]byte(`
		nodes { description { hostname: "old" engine { engine_version: "28.5.2" } } }
		nodes { description { hostname: "new" engine { engine_version: "29.0.0" } } }
		nodes { description { hostname: "debian" engine { engine_version: "20.10.24+dfsg1" } } }
		nodes { description { hostname: "own" engine { engine_version: "26.1.5" plugins { type: "Runtime" name: "container" } } } }
	`), control.nodes); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		`container {}`: "",
		`container {} resources { swap_bytes {} }`:                                                 "no effect on debian, old, because",
		`container {} resources { memory_swappiness {} }`:                                          "no effect on debian, old, because",
		`container {} resources { memory_swappiness { value: -1 } }`:                               "",
		`container {} resources { swap_bytes {} } placement { constraints: "node.hostname==new" }`: "",
		`generic {} resources { swap_bytes {} }`:                                                   "",
	} {
		task := &api.TaskSpec{}
		if err := prototext.Unmarshal([]byte(text), task); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(Warnings(t.Context(), control, task), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
