package notify

import (
	"strings"
	"testing"
	"time"

	"skep/api/skep"
)

func TestEndOfAnOutageNamesTheMovedPortAmongManyMessages(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("phone", "/ntfy", skep.Receiver_NTFY, nil)
		f.report(2*time.Minute, critical("node-down/x", "x"), critical("y", "y"), critical("z", "z"), critical("node-down/a", "a is down"))
		f.take("/ntfy")
		f.changeLeader()
		f.report(2*time.Minute, &skep.Problem{Id: "host-port-moved/edge", Severity: skep.Problem_NOTE, ServiceId: "edge", NodeId: "a", What: "moved"})
		if got := f.take("/ntfy"); len(got) != 1 || !strings.HasPrefix(got[0].body, "Resolved: a is down\nCheck DNS: moved\n") {
			f.t.Errorf("got %v", got)
		}
	})
}
