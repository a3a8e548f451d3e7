package stackcmd

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
)

func TestPlanBesideComposePrintsFaultsFirstAndComposeLast(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	a := command.NewApp(output.Streams{Out: &out, Err: &out}, &command.Connection{})
	spec := &api.ServiceSpec{Annotations: &api.Annotations{Name: "app_db"}}
	project := deployclient.Project{Stack: &compose.Stack{Name: "app", Services: []compose.Service{{Spec: spec}}}}
	resolved := &deployclient.Resolved{Selection: &deployclient.Selection{Project: project}}
	err := newDeployer(a).showPlan(&deployclient.Planned{Resolved: resolved, Plan: &skep.StackPlan{
		Stack: "app", Changed: new(true), ComposeMustStop: "Compose still runs",
		Problems: []*skep.StackProblem{
			{Kind: "service", Name: "app_db", Message: "a typo"},
			{Kind: "service", Name: "app_db", Message: "a second writer", UntilComposeStops: true},
		},
		Changes: []*skep.StackChange{{Kind: "service", Name: "app_db", Action: skep.StackChange_CREATE, Remarks: []*skep.Remark{
			{Code: string(remark.Refusal), Text: "a typo"}, {Code: string(remark.Volume), Text: "a note"},
		}}},
	}})
	first, rest, _ := strings.Cut(out.String(), "\n")
	if !strings.HasSuffix(first, "service app_db: a typo") || !strings.HasPrefix(rest, "+ service app_db\n    ! a note\n\nPlan: 1 to create") {
		t.Errorf("got:\n%s", out.String())
	}
	if command.ExitStatus(err) != command.ExitError || err.Error() != "Compose still runs" {
		t.Errorf("got the error %v", err)
	}
}
