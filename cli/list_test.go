package cli

import (
	"errors"
	"strings"
	"testing"

	"skep/api"
	"skep/cli/command"
	"skep/store"
)

func TestListFilterAndFormat(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, 1, 2)
	web := strings.TrimSpace(s.must("service create -d web --image nginx -l tier=front -l team=a").out)
	s.must("service create -d worker --process work -l tier=back --mode global")
	s.must("node update w2 --label-add zone=b")
	s.must("secret create key -l a=b")
	s.write(func(tx *store.Tx) error {
		return errors.Join(
			tx.Create(&api.Task{Id: "old", ServiceId: web, Slot: 1, NodeId: "w1", DesiredState: api.TaskState_SHUTDOWN}),
			tx.Create(&api.Task{Id: "new", ServiceId: web, Slot: 1, NodeId: "w2", DesiredState: api.TaskState_RUNNING}))
	})
	for _, c := range []struct{ command, format, want string }{
		{"service ls -f name=we", "{{.Name}} {{.Image}} {{.Replicas}}", "web nginx 0/1\n"},
		{"service ls -f name=web -f name=worker", "{{upper .Name}}", "WEB\nWORKER\n"},
		{"service ls -f label=tier -f label=team=a", "{{.Labels}}", "team=a,tier=front\n"},
		{"service ls -f mode=global -f name=web", "{{.Name}}", ""},
		{"service ls", `table {{.Name}}\t{{.Label "tier"}}`, "NAME    TIER\nweb     front\nworker  back\n"},
		{"service ps web -f desired-state=shutdown", "{{.ID}} {{.Node}} {{.DesiredState}}", "old host-w1 Shutdown\n"},
		{"task ls -aq -f node=host-w2", "", "new\n"},
		{"node ls -f role=manager", "{{.Hostname}} {{.ManagerStatus}}", "host-m1 Leader\n"},
		{"node ls -q -f node.label=zone=b", "", "w2\n"},
		{"secret ls -f label=a", "{{.Name}}", "key\n"},
		{"secret ls -f label=a=c -o json", "", "[]\n"},
		{"cluster ls", "json", `{"ID":"cluster0","Labels":"","Name":"default"}` + "\n"},
	} {
		if r := s.ctl(append(strings.Fields(c.command), "--format", c.format)...); r.status != command.ExitOK || r.out != c.want {
			t.Errorf("%s --format %q: got %+v, want %q", c.command, c.format, r, c.want)
		}
	}
	long := strings.Repeat("x", 50)
	s.must("service create -d long --image " + long)
	s.must("service ls").expect(t, command.ExitOK, "x…")
	s.must("service ls --no-trunc").expect(t, command.ExitOK, long)
	s.ctl("service", "ls", "-f", "colour=red").expect(t, command.ExitError, "id, label, mode or name")
	s.ctl("service", "ls", "-q", "-f", "name=").expect(t, command.ExitError, "invalid filter")
	s.ctl("node", "ls", "-f", "role=master").expect(t, command.ExitError, "choose manager or worker")
	s.ctl("service", "ls", "--format", "{{.Title}}").expect(t, command.ExitError, "Title", "The fields are .Error, .ID")
}
