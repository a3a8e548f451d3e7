package cli

import (
	"strings"
	"testing"
	"testing/synctest"

	"skep/api"
	"skep/store"
)

func TestOutputEscapesControlCharacters(t *testing.T) {
	t.Parallel()
	const raw, escaped = "é\x1b[2J\nforged\r\t\u009b\u202e", `é\x1b[2J\nforged\r\t\u009b\u202e`
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 3, 0)
		s.editNode("m3", func(n *api.Node) {
			n.Description.Hostname = raw
			n.Spec.Annotations = &api.Annotations{Labels: map[string]string{raw: raw}}
		})
		s.locked(func() { s.raft.Members[2].Reachability = api.RaftMemberStatus_UNREACHABLE })
		id := strings.TrimSpace(s.must("service create -d web --image web --restart-condition none").out)
		web, _ := s.store.Read().Services.Get(id)
		s.write(func(tx *store.Tx) error {
			return tx.Create(&api.Task{
				Id: "t1", ServiceId: web.Id, Slot: 1, NodeId: "m3", Spec: web.Spec.Task, SpecVersion: web.SpecVersion,
				DesiredState: api.TaskState_SHUTDOWN, Status: &api.TaskStatus{State: api.TaskState_FAILED, Err: raw},
			})
		})
		for _, line := range []string{
			"node ls", "node ls --format {{.Labels}}", "node inspect m3", "node activate m3", "node inspect m3 -o json", "node ls -o json",
			"node ls --format json", "task ls -a --format json",
			"cluster health", "cluster inspect", "cluster rotate-ca --timeout 15s",
			"task ls -a", "task inspect t1", "task explain t1", "service ls", "service explain web", "service wait web",
		} {
			r := s.ctl(strings.Fields(line)...)
			got, want := r.out+r.errs, escaped
			if strings.HasSuffix(line, "json") {
				want = strings.Replace(want, `\x1b`, `\u001b`, 1)
			}
			if !strings.Contains(got, want) || strings.ContainsAny(got, "\x1b\r\u009b\u202e") || strings.Contains(got, "\nforged") || strings.Contains(got, `\\x1b`) {
				t.Errorf("%s printed %q", line, got)
			}
		}
	})
}
