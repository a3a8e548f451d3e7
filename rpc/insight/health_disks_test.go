package insight

import (
	"strings"
	"testing"

	"skep/api/skep"
)

func TestLowDiskWarnsPerNodeAndUnrotatedLogsAreNotedOnce(t *testing.T) {
	t.Parallel()
	h := healthCheck{response: &skep.ClusterHealthResponse{}}
	h.engineDisks = []*skep.EngineDisk{
		{NodeId: "1", Hostname: "a", Path: "/data", UsedPercent: 91, AvailableBytes: 3 << 30, Low: true, UnrotatedLogs: true},
		{NodeId: "2", Hostname: "b", UsedPercent: 89, UnrotatedLogs: true},
		{NodeId: "3", Hostname: "c", Error: "its swarmd is down"},
	}
	h.checkEngineDisks()
	problems := h.response.Problems
	if len(problems) != 2 {
		t.Fatalf("got %v, want two problems", problems)
	}
	if p := problems[0]; p.Severity != skep.Problem_WARNING || !strings.Contains(p.Why, "/data is 91% full, 3GiB free") {
		t.Errorf("got %v, want a warning with the figures", p)
	}
	if p := problems[0]; p.Id != "disk-low/1" || p.NodeId != "1" {
		t.Errorf("got %v, want an ID without the figures", p)
	}
	if p := problems[1]; p.Severity != skep.Problem_NOTE || !strings.HasSuffix(p.What, "on a and b") {
		t.Errorf("got %v, want a note that names both nodes", p)
	}
}
