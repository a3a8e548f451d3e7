package insight

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

func TestAdviceForAJobFitsItsLastRun(t *testing.T) {
	t.Parallel()
	for result, want := range map[skep.JobRun_Result]string{
		skep.JobRun_SUCCEEDED: "'swarmctl job run dump'",
		skep.JobRun_RUNNING:   "'swarmctl service update dump --label-add skep.schedule.timeout=",
	} {
		h := healthCheck{response: &skep.ClusterHealthResponse{}}
		runs := []*skep.JobRun{{Result: result, StartedAt: timestamppb.Now()}}
		h.schedules = []*skep.JobSchedule{{Name: "dump", Condition: skep.JobSchedule_OVERDUE, Runs: runs}}
		h.checkSchedules()
		if got := h.response.Problems; len(got) != 1 || !strings.Contains(got[0].Next, want) {
			t.Errorf("%v: got %v, want the advice %s", result, got, want)
		}
	}
}
