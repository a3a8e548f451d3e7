package claims_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/store"
	"skep/store/loop/looptest"
)

func TestEarlierWriterInAReport(t *testing.T) {
	t.Parallel()
	used := []*skep.ReportedVolume{{Name: "data", TaskIds: []string{"gone"}}}
	writing := func(id, source string) []*skep.TaskContainer {
		return []*skep.TaskContainer{{TaskId: id, Mounts: []*skep.WritableMount{{Source: source}}}}
	}
	for name, test := range map[string]struct {
		report *skep.VolumeReport
		failed bool
		want   string
	}{
		"a task that the swarm lacks":       {report: &skep.VolumeReport{Containers: writing("gone", "data")}, want: "gone"},
		"a bind mount":                      {report: &skep.VolumeReport{Containers: writing("gone", "/srv/db")}, want: "gone"},
		"a user of unknown access":          {report: &skep.VolumeReport{Volumes: used}, want: "gone"},
		"a user that only reads":            {report: &skep.VolumeReport{Volumes: used, ContainersComplete: true}},
		"a user that writes elsewhere":      {report: &skep.VolumeReport{Volumes: used, Containers: writing("gone", "logs")}},
		"a service that shares the volume":  {report: &skep.VolumeReport{Containers: writing("t1", "data")}},
		"a node that has stopped reporting": {report: &skep.VolumeReport{Containers: writing("gone", "data")}, failed: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop())
			c.Draw(t, "node a\nservice web local=data\nsettle\nservice db local=data bind=/srv/db local-data=hold\nsettle")
			request := claims.Request{NodeID: "a"}
			c.Do(t, func(tx *store.Tx) error { return request.Record(tx, test.report) })
			if test.failed {
				c.Do(t, func(tx *store.Tx) error { return request.RecordFailure(tx, "its swarmd is down") })
			}
			s := c.Store.Read()
			n, _ := s.Nodes.Get("a")
			task, _ := s.Tasks.Get("t2")
			var got string
			if w := claims.NewIndex(s).EarlierWriter(s, n, task); w != nil {
				got = w.TaskID
			}
			if got != test.want {
				t.Errorf("got the writer %q, want %q", got, test.want)
			}
		})
	}
}

func TestDoubleWritersWithoutAReport(t *testing.T) {
	t.Parallel()
	c := looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop())
	c.Draw(t, "node a\nservice db local=data\ntask t1 RUNNING\nservice db image=2\ntask t2 READY\nsettle")
	doubles := func() [][]*claims.TaskWriter {
		s := c.Store.Read()
		svc, _ := s.Services.Get("db")
		return claims.NewIndex(s).DoubleWriters(s, svc)
	}
	if got := doubles(); len(got) != 0 {
		t.Errorf("a task that is only prepared counts as a writer: %v", got)
	}
	c.Report(t, "t2", api.TaskState_RUNNING)
	if got := doubles(); len(got) != 1 || got[0][0].TaskID != "t1" || got[0][1].TaskID != "t2" {
		t.Errorf("got %v, want t1 and t2", got)
	}
}
