package stackcmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
	"skep/internal/stack/specdiff"
	"skep/internal/sys/escape"
)

func newStackPlanCommand(a *command.App) *cobra.Command {
	var flags stackFlags
	c := &cobra.Command{
		Use: "plan [--compose] -c FILE [STACK]", Short: "Show what deploying a stack would change",
		Long: `Show what 'swarmctl stack deploy' would change, which tasks it would restart, and
which tasks could not be placed. Nothing is written.

The exit status is 0 if the swarm matches the files, and 2 if there are changes. A changed
network counts, although a deploy cannot apply it.`,
		Example: "  swarmctl stack plan -c compose.yml app\n" +
			"  swarmctl stack plan -c compose.yml -c prod.yml --prune -o json app\n" +
			"  swarmctl stack plan --compose",
	}
	flags.register(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := flags.applyResolveImage(); err != nil {
			return command.UsageError(c, err)
		}
		return newDeployer(a).stackPlan(c, args, flags)
	}
	return c
}

func (d *deployer) stackPlan(c *cobra.Command, args []string, flags stackFlags) error {
	ctx := c.Context()
	project, err := d.loadStack(c, args, flags)
	if err != nil {
		return err
	}
	warnOfWrongFolder(ctx, d.App, project)
	selection, err := d.selectServices(ctx, project, flags.scope)
	if err != nil {
		return err
	}
	resolved, err := d.steps.Images(ctx, selection, deployclient.ToCompare, flags.images)
	if err != nil {
		return err
	}
	planned, err := d.steps.Plan(ctx, resolved)
	if err != nil {
		return err
	}
	if err := d.refuseProblemsUnlessComposeRuns(planned); err != nil {
		return err
	}
	return d.showPlan(planned)
}

// showPlan prints a plan, and sets the exit status if it has changes or problems.
func (d *deployer) showPlan(p *deployclient.Planned) error {
	if p.Plan.ComposeMustStop != "" {
		return d.showPlanBesideCompose(p)
	}
	if err := d.writePlan(p); err != nil {
		return err
	}
	if p.Plan.GetChanged() {
		return command.Exitf(command.ExitChanges, "")
	}
	return nil
}

// showPlanBesideCompose prints the faults of the files, the plan unless they leave none, and last that Compose has to stop.
func (d *deployer) showPlanBesideCompose(p *deployclient.Planned) error {
	if err := faultsOf(p); err != nil {
		d.PrintError(err)
	}
	if len(p.Plan.Changes) > 0 {
		if err := d.writePlan(p); err != nil {
			return err
		}
	}
	return errors.New(p.Plan.ComposeMustStop)
}

func (d *deployer) writePlan(p *deployclient.Planned) error {
	markExposures(p)
	markBuilds(p)
	if d.Format == "json" {
		return printPlanJSON(d.App.Console, p.Plan)
	}
	markJobs(p)
	printPlan(d.Out, d.notes.withoutRepeats(p.Plan), butClause(planOmissions(p)))
	return nil
}

func printPlanJSON(c *output.Console, plan *skep.StackPlan) error {
	for _, change := range plan.Changes {
		change.Revision = "" // a hash that covers the environment
	}
	return output.Inspect(c, remark.Documented(plan), nil)
}

// printPlan prints a plan. caveat continues a report of no changes, unless everything was compared.
func printPlan(w io.Writer, plan *skep.StackPlan, caveat string) {
	line := func(format string, args ...any) { fmt.Fprintln(w, escape.Line(fmt.Sprintf(format, args...))) }
	actions := map[skep.StackChange_Action]int{}
	var restarted, started, stopped int
	for _, loss := range lossLines(plan.Losses) {
		line("! %s", loss)
	}
	shared := sharedNotes(plan)
	for _, c := range plan.Changes {
		notes := slices.DeleteFunc(changeNotes(c), func(n remark.Remark) bool {
			return slices.ContainsFunc(shared, func(same []remark.Remark) bool { return output.AppearanceOf(same[0]) == output.AppearanceOf(n) })
		})
		if c.Action == skep.StackChange_NONE && len(notes) == 0 {
			continue
		}
		printChange(w, c, notes)
		actions[c.Action]++
		restarted, started, stopped = restarted+len(c.Replaced), started+int(c.Started), stopped+len(c.Stopped)
	}
	for i, note := range output.NoteLines(shared) {
		line("%s %s", signOf(shared[i][0]), note)
	}
	for _, warning := range stackSentences(plan, remark.Warning) {
		line("! %s", warning)
	}
	for _, note := range stackSentences(plan, remark.Note) {
		line("# %s", note)
	}
	if len(actions)+len(shared) > 0 {
		fmt.Fprintln(w)
	}
	if plan.Truncated {
		line("The stack has too many tasks to simulate: the numbers of tasks are incomplete.")
	}
	if !plan.GetChanged() {
		if caveat == "" {
			line("No changes: stack %s matches its files.", plan.Stack)
		} else {
			line("No changes to stack %s%s.", plan.Stack, caveat)
		}
		if actions[skep.StackChange_RETRY] > 0 {
			line("A deploy would start its failed services again.")
		}
		return
	}
	line("Plan: %d to create, %d to update, %d to remove. Tasks: %d restart, %d start, %d stop.", actions[skep.StackChange_CREATE],
		actions[skep.StackChange_UPDATE]+actions[skep.StackChange_RESUME], actions[skep.StackChange_REMOVE], restarted, started, stopped)
	for _, c := range plan.Changes {
		if len(c.Unchangeable) > 0 {
			line("The %s %s will still differ from the files after a deploy.", c.Kind, c.Name)
		}
	}
	if len(plan.Losses) > 0 {
		line("A deploy would be refused. %s", howToAccept(plan.Losses))
	}
}

func printChange(w io.Writer, c *skep.StackChange, notes []remark.Remark) {
	sign, _ := actionWords(c.Action)
	fmt.Fprintln(w, escape.Line(fmt.Sprintf("%s %s %s%s", sign, c.Kind, c.Name, changeEffects(c))))
	newImage := slices.ContainsFunc(c.Fields, func(f *skep.FieldChange) bool { return f.Path == "image" })
	fields := c.Fields
	if c.Action == skep.StackChange_CREATE {
		fields = specdiff.WithoutInternalLabels(fields)
	}
	for _, f := range fields {
		if newImage && f.Path == "deploy.labels."+compose.ImageLabel {
			continue // it repeats the image
		}
		fmt.Fprintln(w, "    "+escape.Line(fieldText(f)))
	}
	for _, note := range notes {
		fmt.Fprintln(w, "    "+signOf(note)+" "+escape.Line(note.Sentence()))
	}
}

// signOf marks a remark in a plan. Only what the deploy makes worse stands out.
func signOf(r remark.Remark) string {
	if r.Severity == remark.Warning {
		return "!"
	}
	return "#"
}

// sharedNotes returns the groups of notes that are so large that a plan prints them once, at its end.
func sharedNotes(plan *skep.StackPlan) [][]remark.Remark {
	const maxRepeats = 3
	return slices.DeleteFunc(output.GroupNotes(notesOf(plan)), func(same []remark.Remark) bool { return len(same) <= maxRepeats })
}

// actionWords returns the sign of an action in a plan, and its verb once it is done.
func actionWords(action skep.StackChange_Action) (sign, done string) {
	switch action {
	case skep.StackChange_CREATE:
		return "+", "Created"
	case skep.StackChange_UPDATE:
		return "~", "Updated"
	case skep.StackChange_RESUME:
		return "~", "Resumed"
	case skep.StackChange_RETRY:
		return "=", "Retrying"
	case skep.StackChange_REMOVE:
		return "-", "Removed"
	case skep.StackChange_COLLECT:
		return "-", "Removed unused"
	}
	return "=", ""
}

// changeEffects returns the consequences of a change: ": restarts 2 tasks, starts 1 task".
func changeEffects(c *skep.StackChange) string {
	var effects []string
	add := func(applies bool, text string) {
		if applies {
			effects = append(effects, text)
		}
	}
	add(c.Version != "", "new version "+c.Version)
	add(c.Action == skep.StackChange_RESUME, "resumes the paused update")
	add(c.Action == skep.StackChange_RETRY, "has failed and is tried again")
	add(c.Action == skep.StackChange_COLLECT, "unused version")
	add(len(c.Replaced) > 0, "restarts "+output.TaskCount(len(c.Replaced)))
	add(c.Started > 0, "starts "+output.TaskCount(int(c.Started)))
	add(len(c.Stopped) > 0, "stops "+output.TaskCount(len(c.Stopped)))
	if len(effects) == 0 {
		return ""
	}
	return ": " + strings.Join(effects, ", ")
}

// changeNotes returns what the user should know about an object, whether it changes or not.
func changeNotes(c *skep.StackChange) []remark.Remark {
	var warnings, notes []remark.Remark
	for _, u := range c.Unplaced {
		unplaced := remark.AboutService(remark.Unplaced, c.Name, fmt.Sprintf("%s cannot be placed: %s", output.TaskCount(int(u.Count)), u.Reason))
		if c.Action == skep.StackChange_NONE {
			unplaced.Severity = remark.Note
		}
		warnings = append(warnings, unplaced)
	}
	for _, r := range remark.Of(c) {
		if r.Severity == remark.Warning {
			warnings = append(warnings, r)
		} else {
			notes = append(notes, r)
		}
	}
	return append(warnings, notes...)
}

func fieldText(f *skep.FieldChange) string {
	text := fmt.Sprintf("~ %s: %s -> %s", f.Path, f.GetOld(), f.GetNew())
	if f.Old == nil {
		text = fmt.Sprintf("+ %s: %s", f.Path, f.GetNew())
	} else if f.New == nil {
		text = fmt.Sprintf("- %s: %s", f.Path, f.GetOld())
	}
	if f.Restarts > 0 {
		text += "  (restarts " + output.TaskCount(int(f.Restarts)) + ")"
	}
	return text
}
