package converge

import (
	"testing"

	"skep/api"
)

func TestQuotePrintsEachLineOnce(t *testing.T) {
	t.Parallel()
	task, shown := &api.Task{Slot: 1, ServiceAnnotations: &api.Annotations{Name: "web"}}, map[string]bool{}
	for _, c := range []struct{ output, want string }{
		{"at b\nboots\n\nError\nat b\nError\nat b\n", "Last log lines of web.1:\n  | boots\n  | Error (2 times)\n  | at b (3 times)"},
		{"Error\nat b\n", ""},
		{"Error\nexits", "Last log lines of web.1:\n  | exits"},
	} {
		if got := Quote(task, c.output, shown); got != c.want {
			t.Errorf("%q: got %q, want %q", c.output, got, c.want)
		}
	}
}
