package remark

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// previous is a plan as release 0.12.0 sends and reads it.
func previous() *skep.StackPlan {
	return &skep.StackPlan{
		Stack: "shop", Warnings: []string{"it stays; move it"}, Notes: []string{"it runs on a"}, Caveats: []string{"no proxy serves it"},
		BackupNote: "it has no backup; make one",
		Changes: []*skep.StackChange{{
			Kind: "service", Name: "shop_web", Warnings: []string{"it loses a port", "it stays; --prune removes it", "it has no limit"},
			Neutral: []string{"it stays; --prune removes it"}, Standing: []string{"it has no limit"},
		}},
	}
}

func TestRemarksFillTheDocumentedFields(t *testing.T) {
	t.Parallel()
	c := &skep.StackChange{Kind: "service", Name: "shop_web"}
	p := &skep.StackPlan{Stack: "shop", Changes: []*skep.StackChange{c}}
	orphan := Remark{Code: Orphan, Subject: Service("shop_web"), Severity: Note, Text: "it stays", Next: "--prune removes it"}
	AddWarnings(c, Port, "it loses a port")
	AddOnce(c, Remark{Code: Port, Text: "it loses a port"})
	Add(c, orphan, Remark{Code: Spec, Standing: true, Text: "it has no limit"})
	AddToStack(p, Remark{Code: Machine, Text: "it stays", Next: "move it"})
	AddToStack(p, Remark{Code: Machine, Severity: Note, Text: "it runs on a"})
	AddToStack(p, Remark{Code: NoProxy, Severity: Caveat, Text: "no proxy serves it"})
	AddToStack(p, Remark{Code: LastBackup, Severity: Note, Text: "it has no backup", Next: "make one"})
	if got := Documented(p); !proto.Equal(got, previous()) {
		t.Errorf("got %v, want %v", got, previous())
	}
	if got := Of(c)[1]; got != orphan {
		t.Errorf("got %+v, want %+v", got, orphan)
	}
}

func TestStringsOfThePreviousLeaderStayAsTheyAre(t *testing.T) {
	t.Parallel()
	p, web := previous(), Service("shop_web")
	c := p.Changes[0]
	AddNotes(c, JobRun, "the job runs")
	want := []Remark{
		{Subject: web, Text: "it loses a port"},
		{Subject: web, Severity: Note, Text: "it stays; --prune removes it"},
		{Subject: web, Standing: true, Text: "it has no limit"},
		{Subject: web, Code: JobRun, Severity: Note, Text: "the job runs"},
	}
	if got := Of(c); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	AddToStack(p, Remark{Code: JobRun, Severity: Caveat, Text: "the job does not run"})
	shop := Subject{Kind: "stack", Name: "shop"}
	want = []Remark{
		{Subject: shop, Text: "it stays; move it"},
		{Subject: shop, Severity: Note, Text: "it runs on a"},
		{Subject: shop, Severity: Caveat, Text: "no proxy serves it"},
		{Subject: shop, Code: LastBackup, Severity: Note, Text: "it has no backup; make one"},
		{Subject: shop, Code: JobRun, Severity: Caveat, Text: "the job does not run"},
	}
	if got := OfStack(p); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
