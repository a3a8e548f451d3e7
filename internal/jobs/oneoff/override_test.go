package oneoff

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

func TestOverride(t *testing.T) {
	t.Parallel()
	const service = `command: "entry" args: "serve" user: "app"`
	for want, request := range map[string]*skep.CreateHeldJobRequest{
		service:                  {},
		service + ` dir: "/tmp"`: {Workdir: "/tmp"},
		`command: "entry" args: "serve" user: "0"`: {User: "0"},
		`command: "sh" user: "app"`:                {Entrypoint: []string{"sh"}},
		`command: "sh" args: "script" user: "app"`: {Entrypoint: []string{"sh"}, Argv: []string{"script"}},
	} {
		task := parseSpec(t, "task { container {"+service+"} }").Task
		if err := override(task, request); err != nil || !proto.Equal(task, parseSpec(t, "task { container {"+want+"} }").Task) {
			t.Errorf("got %v, %v; want %s", task, err, want)
		}
	}
}
