package deployserver

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

func TestDeployAge(t *testing.T) {
	t.Parallel()
	const works, fails = skep.StackRevision_SUCCEEDED, skep.StackRevision_FAILED
	task := &api.Task{ServiceAnnotations: &api.Annotations{Labels: map[string]string{model.StackLabel: "shop"}}}
	for name, c := range map[string]struct {
		revisions []*skep.StackRevision
		want      time.Duration
	}{
		"one failure":           {[]*skep.StackRevision{{Outcome: works}, {Outcome: fails}, {Rollback: true}}, time.Hour},
		"the first of two":      {[]*skep.StackRevision{{Outcome: works}, {Outcome: fails}, {Outcome: fails}, {Rollback: true}}, 2 * time.Hour},
		"nothing has worked":    {[]*skep.StackRevision{{Outcome: fails}, {Rollback: true}}, 0},
		"a success is reverted": {[]*skep.StackRevision{{Outcome: works}, {Rollback: true}, {Rollback: true}}, 0},
	} {
		now := time.Unix(1e9, 0)
		s := store.NewLocal(store.Config{Now: time.Now})
		for i, r := range c.revisions {
			now = now.Add(time.Hour)
			r.Time = timestamppb.New(now)
			r.RecordId = fmt.Sprint(i)
			if err := revision.Add(t.Context(), s, "shop", r, &skep.StackContent{}); err != nil {
				t.Fatal(err)
			}
		}
		if got := deployAge(s.Read(), task, now).AsDuration(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
