package remark

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// documented is a plan as scripts read it.
func documented() *skep.StackPlan {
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
	if got := Documented(p); !proto.Equal(got, documented()) {
		t.Errorf("got %v, want %v", got, documented())
	}
	if got := Of(c)[1]; got != orphan {
		t.Errorf("got %+v, want %+v", got, orphan)
	}
	stays := Remark{Code: Machine, Subject: Subject{Kind: "stack", Name: "shop"}, Text: "it stays", Next: "move it"}
	if got := OfStack(p)[0]; got != stays {
		t.Errorf("got %+v, want %+v", got, stays)
	}
}

func TestStringsOfAStoredChangeStayAsTheyAre(t *testing.T) {
	t.Parallel()
	c, web := documented().Changes[0], Service("shop_web")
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
}
