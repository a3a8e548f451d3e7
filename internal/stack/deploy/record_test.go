package deploy

import (
	"maps"
	"slices"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/store"
)

func change(name string, action skep.StackChange_Action, paths ...string) *skep.StackChange {
	c := &skep.StackChange{Kind: store.KindService.String(), Name: name, Action: action, Revision: "planned"}
	for _, path := range paths {
		c.Fields = append(c.Fields, &skep.FieldChange{Path: path})
	}
	return c
}

func TestChanges(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change *skep.StackChange
		want   bool
	}{
		"a creation":            {change("web", skep.StackChange_CREATE), true},
		"a removal":             {change("web", skep.StackChange_REMOVE), true},
		"a resumed update":      {change("web", skep.StackChange_RESUME), true},
		"a new image":           {change("web", skep.StackChange_UPDATE, "image"), true},
		"a new login and image": {change("web", skep.StackChange_UPDATE, CredentialsPath, "image"), true},
		"a new login":           {change("web", skep.StackChange_UPDATE, CredentialsPath), false},
		"a retry":               {change("web", skep.StackChange_RETRY), false},
		"nothing":               {change("web", skep.StackChange_NONE), false},
	} {
		if got := Changes(test.change); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestCovers(t *testing.T) {
	t.Parallel()
	d := &skep.StackDeploy{
		Services: []*skep.DeployedService{
			{Name: "pending", Revision: "planned"},
			{Name: "written", Revision: "planned", Written: true},
			{Name: "edited", Revision: "earlier"},
		},
		Unpruned: map[string]string{"old": "planned"},
	}
	for name, test := range map[string]struct {
		change *skep.StackChange
		want   bool
	}{
		"a write that is still due":            {change("pending", skep.StackChange_CREATE), true},
		"a removal that is still due":          {change("old", skep.StackChange_REMOVE), true},
		"a written service that is unchanged":  {change("written", skep.StackChange_NONE), true},
		"a written service that differs again": {change("written", skep.StackChange_UPDATE, "image"), false},
		"a service that a client has edited":   {change("edited", skep.StackChange_UPDATE, "image"), false},
		"a service that a client has added":    {change("other", skep.StackChange_REMOVE), false},
		"a config":                             {&skep.StackChange{Kind: store.KindConfig.String(), Name: "conf", Action: skep.StackChange_CREATE}, true},
	} {
		if got := Covers(d, &skep.StackPlan{Changes: []*skep.StackChange{test.change}}); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestTouched(t *testing.T) {
	t.Parallel()
	d := &skep.StackDeploy{
		Services:  []*skep.DeployedService{{Name: "changed", Changed: true}, {Name: "retried", Action: skep.StackChange_RETRY}},
		Changes:   []*skep.StackChange{change("pruned", skep.StackChange_REMOVE), change("retried", skep.StackChange_RETRY)},
		Unpruned:  map[string]string{"unpruned": ""},
		Inherited: []string{"inherited"},
	}
	want := []string{"changed", "inherited", "pruned", "unpruned"}
	if got := slices.Sorted(maps.Keys(Touched(d))); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRevisionOutcome(t *testing.T) {
	t.Parallel()
	const timedOut = skep.StackDeploy_TIMED_OUT
	unwritten := []*skep.DeployedService{{Name: "web", Action: skep.StackChange_UPDATE}}
	unchanged := []*skep.DeployedService{{Name: "web", Action: skep.StackChange_NONE}}
	for name, test := range map[string]struct {
		deploy *skep.StackDeploy
		want   skep.StackRevision_Outcome
	}{
		"a success":                      {&skep.StackDeploy{Outcome: skep.StackDeploy_SUCCEEDED}, skep.StackRevision_SUCCEEDED},
		"a cancellation":                 {&skep.StackDeploy{Outcome: skep.StackDeploy_CANCELLED}, skep.StackRevision_FAILED},
		"a timeout after the last write": {&skep.StackDeploy{Outcome: timedOut, Services: unchanged}, skep.StackRevision_UNFINISHED},
		"a timeout before a write":       {&skep.StackDeploy{Outcome: timedOut, Services: unwritten}, skep.StackRevision_FAILED},
		"a timeout before a removal":     {&skep.StackDeploy{Outcome: timedOut, Unpruned: map[string]string{"old": ""}}, skep.StackRevision_FAILED},
		"a timeout that is undone":       {&skep.StackDeploy{Outcome: timedOut, Options: &skep.DeployOptions{Atomic: true}}, skep.StackRevision_FAILED},
	} {
		if got := RevisionOutcome(test.deploy); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestRecordHidesTheNamesOfUnsetVariables(t *testing.T) {
	t.Parallel()
	service := &skep.StackService{
		Spec:           &api.ServiceSpec{Annotations: &api.Annotations{Name: "web"}},
		UnsetVariables: []*skep.UnsetVariable{{Name: "Tail", Field: "command"}, {Name: "Tail", Field: "environment.PASSWORD"}},
	}
	files := Files{Options: &skep.StackOptions{}, Services: []*skep.StackService{service}}
	got := NewRecord("id", files, nil, &skep.StackPlan{}, time.Now()).UnsetVariables
	if !slices.Equal(got, []string{VariableHash("Tail")}) {
		t.Errorf("the record has %q, want one hash", got)
	}
}
