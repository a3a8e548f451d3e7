package deploy

import (
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

func specOf(name, image string, replicas uint64) *api.ServiceSpec {
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: "app"}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: replicas}},
	}
}

func web(image string) *api.ServiceSpec { return specOf("web", image, 1) }

func TestWorkingSpec(t *testing.T) {
	t.Parallel()
	previous, current, foreign := web("web:1"), web("web:2"), web("web:1")
	foreign.Annotations.Labels[model.StackLabel] = "other"
	for name, test := range map[string]struct {
		previous                              *api.ServiceSpec
		failed, unproven, released, forbidden bool
		want                                  *api.ServiceSpec
	}{
		"it works":                          {previous: previous, want: current},
		"its update is unfinished":          {previous: previous, unproven: true, want: previous},
		"it has failed":                     {previous: previous, failed: true, want: previous},
		"it has failed after its release":   {previous: previous, failed: true, released: true, want: current},
		"it has never worked":               {failed: true, want: current},
		"it was in another stack":           {previous: foreign, failed: true, want: current},
		"the caller could not roll it back": {previous: previous, failed: true, forbidden: true, want: current},
	} {
		o := Observed{
			Service: &api.Service{Spec: current, PreviousSpec: test.previous}, Unproven: test.unproven,
			Released: func() bool { return test.released }, PreviousForbidden: test.forbidden,
		}
		if test.failed {
			o.Status = &skep.ServiceConvergence{State: skep.ServiceConvergence_FAILED}
		}
		if got := o.WorkingSpec(); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestReturnPoint(t *testing.T) {
	t.Parallel()
	first, second, written, edited := web("web:1"), web("web:2"), web("web:3"), web("web:edited")
	earlier := &skep.ReturnPoint{Spec: first, Written: second}
	running := func(spec *api.ServiceSpec) Observed { return Observed{Service: &api.Service{Spec: spec}} }
	completed, updating := running(first), running(second)
	completed.Status, updating.Unproven = &skep.ServiceConvergence{Completed: 1, Desired: 1}, true
	for name, test := range map[string]struct {
		earlier *skep.ReturnPoint
		before  Observed
		want    *skep.ReturnPoint
	}{
		"a new service":                  {nil, Observed{}, &skep.ReturnPoint{}},
		"a first write":                  {nil, running(first), &skep.ReturnPoint{Spec: first}},
		"a completed service":            {nil, completed, &skep.ReturnPoint{Spec: first, Completed: true}},
		"after a write that works":       {earlier, running(second), &skep.ReturnPoint{Spec: first, Superseded: second.Task}},
		"after a write that is unproven": {earlier, updating, &skep.ReturnPoint{Spec: first}},
		"after another client's write":   {earlier, running(edited), &skep.ReturnPoint{Spec: edited}},
	} {
		test.want.Written = written
		if got := ReturnPoint(test.earlier, test.before, written); !proto.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestPlanUndo(t *testing.T) {
	t.Parallel()
	old, written, scaled, forced := web("web:1"), web("web:2"), specOf("web", "web:2", 5), web("web:2")
	forced.Task.ForceUpdate = 1
	for name, test := range map[string]struct {
		// before, written and now are the specs of web, or nil while it does not exist.
		before, written, now    *api.ServiceSpec
		forbidden, stackRemoved bool
		want                    *api.ServiceSpec
		removes, warns          bool
	}{
		"an update returns":                  {before: old, written: written, now: written, want: old},
		"a new service is removed":           {written: written, now: written, removes: true},
		"a pruned service is created":        {before: old, want: old},
		"a new service is already gone":      {written: written},
		"a service has rolled itself back":   {before: old, written: written, now: old, want: old},
		"a forced update is no change":       {before: old, written: written, now: forced, want: old},
		"another client's scaling stays":     {before: old, written: written, now: scaled, want: specOf("web", "web:1", 5)},
		"the deploy's scaling is undone":     {before: old, written: scaled, now: scaled, want: old},
		"a forbidden spec gets no mixture":   {before: old, written: written, now: scaled, forbidden: true, want: old},
		"another client's image stays":       {before: old, written: written, now: web("web:edited"), warns: true},
		"another client's removal stays":     {before: old, written: written, warns: true},
		"another client's new service stays": {before: old, now: written, warns: true},
		"a removed stack stays removed":      {before: old, written: written, stackRemoved: true},
	} {
		current := map[string]*api.Service{}
		if !test.stackRemoved {
			current["db"] = &api.Service{Spec: specOf("db", "db", 1)}
		}
		if test.now != nil {
			current["web"] = &api.Service{Spec: test.now}
		}
		points := []*skep.ReturnPoint{{Service: "web", Spec: test.before, Written: test.written}}
		u := PlanUndo(Files{}, points, current, func(*api.ServiceSpec) bool { return !test.forbidden })
		var got *api.ServiceSpec
		if len(u.Services) > 0 {
			got = u.Services[0].Spec
		}
		removes, warns := slices.Contains(u.Remove, "web"), len(u.Warnings) > 0
		if !proto.Equal(got, test.want) || removes != test.removes || warns != test.warns {
			t.Errorf("%s: got %v", name, u)
		}
	}
}

func TestRestoredLabels(t *testing.T) {
	t.Parallel()
	type labels = map[string]string
	const own = state.Prefix + "docker-api"
	for name, test := range map[string]struct{ before, written, current, want labels }{
		"the deploy has changed it":          {labels{"a": "1"}, labels{"a": "2"}, labels{"a": "2"}, labels{"a": "1"}},
		"the deploy has added it":            {nil, labels{"a": "2"}, labels{"a": "2"}, nil},
		"a client has changed it":            {labels{"a": "1"}, labels{"a": "2"}, labels{"a": "3"}, labels{"a": "3"}},
		"a client has added it":              {nil, nil, labels{"a": "3"}, labels{"a": "3"}},
		"a client has removed it":            {labels{"a": "1"}, labels{"a": "1"}, nil, nil},
		"a client has changed one of Skep's": {labels{own: "1"}, labels{own: "1"}, labels{own: "3"}, labels{own: "1"}},
		"a client has removed one of Skep's": {labels{own: "1"}, labels{own: "1"}, nil, labels{own: "1"}},
	} {
		if got := restoredLabels(test.before, test.current, test.written); !maps.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
