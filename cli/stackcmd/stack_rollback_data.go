package stackcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/output"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

// This file plans and starts a rollback with data. stack_rollback_data_watch.go follows it.

// dataRollbackFlags are the flags of a rollback that concern the data.
type dataRollbackFlags struct {
	withData bool
	snapshot string
	except   []string
	project  *ProjectFlags
	// defaultRevision is set without --to.
	defaultRevision bool
}

func (f *dataRollbackFlags) register(set *pflag.FlagSet) {
	set.BoolVar(&f.withData, "with-data", false, "Also return the data to the last complete backup of that revision")
	set.StringVar(&f.snapshot, "snapshot", "", "With --with-data, use the backup that has the snapshot with this `ID`")
	set.StringArrayVar(&f.except, "except", nil, "With --with-data, leave the volume or folder `NAME` as it is")
}

func (f *dataRollbackFlags) check(set *pflag.FlagSet) error {
	for _, name := range []string{"snapshot", "except"} {
		if set.Changed(name) && !f.withData {
			return fmt.Errorf("--%s needs --with-data", name)
		}
	}
	// An unset variable must not choose other data.
	if set.Changed("snapshot") && f.snapshot == "" {
		return errors.New("--snapshot needs a value")
	}
	if slices.Contains(f.except, "") {
		return errors.New("--except needs a value")
	}
	return nil
}

// rollBackWithData shows what returns, asks, and has the leader do it.
func rollBackWithData(ctx context.Context, a *command.App, r *plannedRollback, data dataRollbackFlags, flags deployFlags, yes bool) error {
	if len(r.plan.Losses) > 0 {
		return refuseLosses(a, r.plan)
	}
	request := &skep.PlanDataRollbackRequest{Stack: r.Name, Revision: r.Number, Snapshot: data.snapshot, DefaultRevision: data.defaultRevision}
	for _, argument := range data.except {
		name, err := findExcepted(ctx, a, r, argument)
		if err != nil {
			return err
		}
		request.Except = append(request.Except, name)
	}
	var chosen *skep.DataRollbackPlan
	err := command.WithClient(a.Conn, skep.NewDataRollbacksClient, func(client skep.DataRollbacksClient) (err error) {
		chosen, err = client.PlanDataRollback(ctx, request)
		return err
	})
	if err != nil {
		return command.Exitf(command.ExitStatus(err), "%s\nNothing was changed.", a.Conn.ErrorText(err))
	}
	if err := printDataRollbackPlan(ctx, a, r, chosen); err != nil {
		return err
	}
	if err := confirmRollback(a, yes); err != nil {
		return err
	}
	// A restored folder may hold the files, so they are read first.
	filesNote := r.newerFilesNote(ctx, data.project)
	w := newDeployWatch(a, r.Name, flags.WaitFlags)
	w.omissions = rollbackOmissions(r.Revision, r.plan)
	started, err := w.startDataRollback(ctx, r, chosen, request.Except, flags)
	if err != nil {
		return err
	}
	if flags.Detach {
		w.say("The leader runs the rollback. For its outcome, run 'swarmctl stack wait %s'.", r.Name)
	} else if err := w.followDataRollback(ctx, started); err != nil {
		return err
	}
	if filesNote != "" {
		a.Note(filesNote)
	}
	return nil
}

// findExcepted returns the name by which the swarm knows the volume or folder of an --except.
func findExcepted(ctx context.Context, a *command.App, r *plannedRollback, argument string) (string, error) {
	for _, s := range r.Services {
		for _, m := range s.Spec.GetTask().GetContainer().GetMounts() {
			if m.Source == r.Name+"_"+argument { // the key of a volume, which needs no files
				return m.Source, nil
			}
		}
	}
	return datacmd.FindDataName(ctx, a, argument)
}

func printDataRollbackPlan(ctx context.Context, a *command.App, r *plannedRollback, chosen *skep.DataRollbackPlan) error {
	out := a.Out
	if a.Format == "json" {
		out = a.Err
		if err := printPlanJSON(a.Console, proto.CloneOf(r.plan)); err != nil {
			return err
		}
	} else if r.plan.GetChanged() {
		memory := recallNotes(ctx, a, r.Name)
		printPlan(out, memory.withoutRepeats(r.plan), "")
	}
	for _, line := range dataRollbackLines(r.Name, r.Number, chosen, time.Now()) {
		fmt.Fprintln(out, escape.Line(line))
	}
	a.Warn(chosen.Warnings...)
	if caveat := unpinnedCaveat(r.Revision, r.plan); caveat != "" {
		a.Warn("on the restored data, " + caveat + "; to prevent that, first give the tag its earlier image")
	}
	for _, name := range chosen.ChangedSecrets {
		a.Warn(fmt.Sprintf("the secret %s has changed since this backup, and keeps its new value; "+
			"if it is a password, a restored database has the old one: put that back and deploy, or change it in the database", name))
	}
	return nil
}

// dataRollbackLines says what returns and what does not.
func dataRollbackLines(stack string, revision uint64, plan *skep.DataRollbackPlan, now time.Time) []string {
	savedAt := output.TimeInZone(plan.Backup.Time, nil)
	lines := []string{fmt.Sprintf("This returns stack %s to revision %d, and its data to %s, %s (snapshot %.8s).",
		stack, revision, savedAt, output.Age(now, plan.Backup.Time), plan.Backup.SnapshotId)}
	for _, r := range plan.Restores {
		for _, d := range r.Data {
			line := fmt.Sprintf("  Returns   %s on %s", d.Name, r.To.Hostname)
			if at := slices.IndexFunc(r.Loads, func(l *skep.DumpLoad) bool { return slices.Contains(l.Volumes, d.Name) }); at >= 0 {
				line += ", loaded from the dump of " + r.Loads[at].Service + " (users and settings that the dump lacks are reset)"
			} else if d.Snapshot == nil {
				line = fmt.Sprintf("  Empty     %s on %s, which is missing and has no backup", d.Name, r.To.Hostname)
			}
			lines = append(lines, line)
		}
	}
	for _, kept := range plan.Kept {
		lines = append(lines, fmt.Sprintf("  Stays     %s, because %s", kept.Name, kept.Reason))
	}
	for _, name := range plan.RemovedJobs {
		lines = append(lines, fmt.Sprintf("  Removed   %s, so that the next deploy runs it again", name))
	}
	lines = append(lines, plan.Notes...)
	return append(lines, "The whole stack stops once, with its jobs and one-off containers.",
		"What was written since "+savedAt+" is set aside, not deleted.")
}

// startDataRollback sends the stack until the leader has taken it.
func (w *deployWatch) startDataRollback(
	ctx context.Context, r *plannedRollback, confirmed *skep.DataRollbackPlan, except []string, flags deployFlags,
) (started *skep.DataRollback, _ error) {
	options := r.request.Options()
	options.Record = &skep.StackRecord{Id: rand.Text(), Message: cmp.Or(flags.message, "with its data"), Restores: r.Number}
	options.Deploy = flags.options()
	options.Deploy.Detach = false // only this command does not wait
	open := func(client skep.DataRollbacksClient, ctx context.Context, _ ...grpc.CallOption,
	) (grpc.ClientStreamingClient[skep.StackPart, skep.DataRollback], error) {
		stream, err := client.StartDataRollback(ctx)
		return &dataRollbackStream{ClientStreamingClient: stream, confirmed: confirmed, except: except}, err
	}
	err := w.await(ctx, func(ctx context.Context) (_ output.Step, err error) {
		started, err = deployclient.Send(ctx, skep.NewDataRollbacksClient(command.CurrentConn{Connection: w.Conn}), open, r.request, options)
		return output.Step{Reached: true}, err
	})
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, w.interrupted("interrupted; the leader may have received the rollback")
	}
	return started, err
}

// dataRollbackStream sends the parts of a stack, the first one with the confirmed plan.
type dataRollbackStream struct {
	grpc.ClientStreamingClient[skep.StartDataRollbackRequest, skep.DataRollback]
	confirmed *skep.DataRollbackPlan
	except    []string
}

// Send implements the stream that deployclient.Send needs.
func (s *dataRollbackStream) Send(part *skep.StackPart) error {
	message := &skep.StartDataRollbackRequest{Part: part}
	if part.GetOptions() != nil {
		message.Confirmed = s.confirmed
		message.Except = s.except
	}
	return s.ClientStreamingClient.Send(message)
}

// newerFilesNote says that the next up would update the stack again, or is "".
func (r *plannedRollback) newerFilesNote(ctx context.Context, project *ProjectFlags) string {
	files, err := compose.Load(ctx, project.Options())
	if err != nil || files.Name != r.Name {
		changesImage := func(c *skep.StackChange) bool {
			return slices.ContainsFunc(c.Fields, func(f *skep.FieldChange) bool { return f.Path == "image" })
		}
		if !slices.ContainsFunc(r.plan.Changes, changesImage) {
			return ""
		}
		return "if the stack's files still name the newer image, the next deploy updates it again"
	}
	var changes []string
	for _, declared := range files.Services {
		for _, restored := range r.Services {
			named, running := declared.Spec.GetTask().GetContainer().GetImage(), restored.Spec.GetTask().GetContainer().GetImage()
			if declared.Spec.Annotations.Name == restored.Spec.Annotations.Name && declared.Build == nil && !namesImage(named, running) {
				tag, _, _ := strings.Cut(running, "@")
				changes = append(changes, fmt.Sprintf("%s to %s", named, tag))
			}
		}
	}
	if len(changes) == 0 {
		return ""
	}
	slices.Sort(changes)
	return "the files still name the newer image, so the next 'swarmctl up' would update again; to stay, change " +
		strings.Join(slices.Compact(changes), " and ")
}

// namesImage reports whether the image in a file stands for a deployed one, which may have been pinned to a digest.
func namesImage(inFile, deployed string) bool {
	if _, digest, pinned := strings.Cut(inFile, "@"); pinned {
		return strings.HasSuffix(deployed, "@"+digest)
	}
	tag, _, _ := strings.Cut(deployed, "@")
	a, errA := reference.ParseDockerRef(inFile)
	b, errB := reference.ParseDockerRef(tag)
	return errA != nil || errB != nil || a.String() == b.String()
}
