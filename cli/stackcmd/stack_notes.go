package stackcmd

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
)

// maxNoteHashes limits what a deploy stores. Further notes appear every time.
const maxNoteHashes = 4000

// noteMemory lets a note that every deploy would repeat appear only when it first applies. The zero value knows none.
type noteMemory struct {
	// known holds the hashes of the last successful deploy, and current those that the next one stores.
	known   map[uint64]bool
	current []uint64
}

// WarnOfFiles implements deployclient.Reporter. It leaves out what the last successful deploy has printed.
func (d *deployer) WarnOfFiles(warnings []compose.Warning) {
	printFileWarnings(d.App.Console, d.notes.newWarnings(warnings), output.FirstFew)
}

// Repeats implements deployclient.Reporter.
func (d *deployer) Repeats(subject, text string) bool { return d.notes.repeats(subject, text) }

// printPlanNotes prints the warnings and notes of a plan that is not shown, except for those that the deploy has already printed.
func (d *deployer) printPlanNotes(p *deployclient.Planned) {
	markExposures(p)
	output.PrintNotes(d.Err, notesOf(d.notes.withoutRepeats(p.Plan)))
	d.Warn(stackSentences(p.Plan, remark.Warning)...)
	d.Note(stackSentences(p.Plan, remark.Note)...)
}

// recallNotes returns the memory of a stack. If the leader cannot supply it, all notes appear.
func recallNotes(ctx context.Context, a *command.App, stack string) noteMemory {
	return notesOfLastSuccess(a.StoredDeploys(ctx, stack))
}

func notesOfLastSuccess(deploys []*skep.StackDeploy) noteMemory {
	memory := noteMemory{known: map[uint64]bool{}}
	last := lastSuccess(deploys, func(d *skep.StackDeploy) bool { return !d.Rollback })
	for _, hash := range last.GetOptions().GetNoteHashes() {
		memory.known[hash] = true
	}
	return memory
}

// lastSuccess returns the newest selected deploy that has succeeded, or nil.
func lastSuccess(deploys []*skep.StackDeploy, selected func(*skep.StackDeploy) bool) *skep.StackDeploy {
	for _, d := range slices.Backward(deploys) {
		if d.Outcome == skep.StackDeploy_SUCCEEDED && d.Operation == skep.StackDeploy_DEPLOY && selected(d) {
			return d
		}
	}
	return nil
}

// repeats remembers a note, and reports whether the last successful deploy had it too.
func (m *noteMemory) repeats(subject, text string) bool { return m.known[m.remember(subject, text)] }

// remember adds a note to those that the deploy stores, and returns its hash.
func (m *noteMemory) remember(subject, text string) uint64 {
	hash := fnv.New64a()
	fmt.Fprintf(hash, "%s\x00%s", subject, remark.Identity(text))
	if len(m.current) < maxNoteHashes {
		m.current = append(m.current, hash.Sum64())
	}
	return hash.Sum64()
}

// newWarnings returns the warnings about the files that are not repeated. Their lines may have moved.
func (m *noteMemory) newWarnings(warnings []compose.Warning) []compose.Warning {
	return slices.DeleteFunc(slices.Clone(warnings), func(w compose.Warning) bool {
		subject := w.Source.Key
		if w.Variable != "" { // its first use may be another one now
			subject = ""
		}
		return !w.Always && m.repeats(subject, w.Message)
	})
}

// withoutRepeats returns a copy of the plan without the standing warnings that are repeated.
func (m *noteMemory) withoutRepeats(plan *skep.StackPlan) *skep.StackPlan {
	shown := model.Shallow(plan)
	shown.Changes = nil
	for _, c := range plan.Changes {
		change := model.Shallow(c)
		remark.Set(change, slices.DeleteFunc(remark.Of(c), func(r remark.Remark) bool {
			return r.Standing && m.repeats(r.Subject.String(), r.Sentence())
		}))
		shown.Changes = append(shown.Changes, change)
	}
	return shown
}

// markJobs says of each job whether the deploy runs it, unless the leader has explained that.
func markJobs(p *deployclient.Planned) {
	jobs := map[string]bool{}
	for _, s := range p.Services {
		jobs[s.Spec.Annotations.Name] = model.Job(s.Spec) && !state.Scheduled(s.Spec)
	}
	for _, c := range p.Plan.Changes {
		if c.Kind != "service" || !jobs[c.Name] || remark.Has(c, remark.JobRun) {
			continue
		}
		if c.Started > 0 || len(c.Replaced) > 0 {
			remark.AddNotes(c, remark.JobRun, "the job runs")
		} else {
			remark.AddNotes(c, remark.JobRun, "the job does not run again")
		}
	}
}

// markBuilds adds to a plan which services a deploy would build.
func markBuilds(p *deployclient.Planned) {
	for _, c := range p.Plan.Changes {
		if c.Kind == "service" && p.AwaitsBuild(c.Name) {
			remark.Add(c, remark.Remark{
				Code: remark.Build, Severity: remark.Note,
				Text: "a deploy builds its image",
				Next: "add --build to build it now and compare it",
			})
		}
	}
}

// adaptNotes words the notes on the services that are left out for the project commands.
func adaptNotes(p *deployclient.Planned) {
	for _, c := range p.Plan.Changes {
		if len(p.Targets) > 0 {
			remark.Remove(c, remark.Unselected)
		}
		namedJob := slices.Contains(p.Targets, c.Name) && slices.Contains(p.OneShots, c.Name)
		if namedJob && c.Action == skep.StackChange_NONE {
			remark.AddToStack(p.Plan, remark.Remark{
				Code: remark.JobRun, Severity: remark.Caveat,
				Text: "the job runs again only with 'swarmctl job run " + c.Name + "'",
			})
		}
		for _, orphan := range remark.Remove(c, remark.Orphan) {
			orphan.Next = "--remove-orphans removes it"
			remark.Add(c, orphan)
		}
	}
}
