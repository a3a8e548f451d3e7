package datacmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/backup/coverage"
	"skep/internal/move"
	"skep/internal/sys/escape"
)

func withVolumeMoves(a *command.App, f func(skep.VolumeMovesClient) error) error {
	return command.WithClient(a.Conn, skep.NewVolumeMovesClient, f)
}

// resolveNodeIDs replaces each reference to a node that is not empty with the node's ID.
func resolveNodeIDs(ctx context.Context, a *command.App, references ...*string) error {
	control, err := a.Conn.Control()
	if err != nil {
		return err
	}
	for _, reference := range references {
		if *reference == "" {
			continue
		}
		n, err := command.EngineFinder(control).Find(ctx, *reference)
		if err != nil {
			return err
		}
		*reference = n.Id
	}
	return nil
}

// DataMoveFlags are shared by 'volume move', 'stack move' and 'node drain --move-data'.
type DataMoveFlags struct {
	Request     skep.PlanVolumeMovesRequest
	Yes, Detach bool
}

func newVolumeMoveCommand(a *command.App) *cobra.Command {
	var flags DataMoveFlags
	c := &cobra.Command{
		Use: "move VOLUME --to NODE", Short: "Move a local volume and its services to another node", Args: command.Arguments(1, 1),
		Long: `Move a local volume to another node, together with the services that use it and
their other volumes.

The volumes are copied while the services run. The services then stop until what has
changed is copied and verified, and start on the new node. If anything fails before
that, they start again on the old node, whose data a move never changes.

The leader runs the move, so it continues if this command is interrupted. Both nodes
need swarmd with --engine.`,
		Example: "  swarmctl volume move shop_data --to host-2",
		RunE: func(c *cobra.Command, args []string) error {
			if flags.Request.Volume = args[0]; args[0] == "" || flags.Request.To == "" {
				return command.UsageError(c, errors.New("name the volume, and the node to move it to with --to"))
			}
			_, err := MoveData(c.Context(), a, &flags)
			return err
		},
	}
	c.Flags().StringVar(&flags.Request.To, "to", "", "The `NODE` to move the volume to")
	c.Flags().StringVar(&flags.Request.From, "from", "", "The `NODE` that has the volume, if several nodes have one")
	c.Flags().BoolVarP(&flags.Yes, "yes", "y", false, "Do not ask for confirmation")
	c.Flags().BoolVarP(&flags.Detach, "detach", "d", false, "Exit once the move has begun")
	return c
}

// MoveData shows a plan, asks, and runs it. It reports whether there was anything to move.
func MoveData(ctx context.Context, a *command.App, flags *DataMoveFlags) (moved bool, _ error) {
	if err := resolveNodeIDs(ctx, a, &flags.Request.From, &flags.Request.To); err != nil {
		return false, err
	}
	err := withVolumeMoves(a, func(client skep.VolumeMovesClient) error {
		if flags.Request.Stack != "" {
			if err := a.Conn.RequireRelease(ctx); err != nil {
				return err
			}
		}
		plan, err := client.PlanVolumeMoves(ctx, &flags.Request)
		if err != nil {
			return err
		}
		if len(plan.Obstacles) > 0 {
			return refusedMove(a, plan, flags.Request.Stack)
		}
		printMovePlan(a, plan)
		moved = len(plan.Moves) > 0
		if !moved && plan.LeavesFiles {
			return ConfirmDataChange(a, "Drain the node without those files?", "drained", flags.Yes)
		}
		if !moved {
			return nil
		}
		if err := ConfirmDataChange(a, "Move?", "moved", flags.Yes); err != nil {
			return err
		}
		moves := volumeMoves(client)
		started, err := moves.StartOnce(ctx, a.Poller, plan.Moves, func() ([]*skep.VolumeMove, error) {
			r, err := client.StartVolumeMoves(ctx, &skep.StartVolumeMovesRequest{Plan: &flags.Request, Confirmed: plan.Moves})
			return r.GetMoves(), err
		})
		if err != nil {
			return err
		}
		if flags.Detach {
			fmt.Fprintln(a.Out, "The leader runs the move; see 'swarmctl volume moves'.")
			return nil
		}
		if err := moves.Await(ctx, a.Poller, started, volumeMoveProgress); err != nil {
			return err
		}
		return printMoved(a, started, plan.Warnings)
	})
	return moved, err
}

// refusedMove returns the error for a plan with obstacles. Its steps can be pasted at once, and end at the first failure.
// stack is empty unless the plan is for one.
func refusedMove(a *command.App, plan *skep.PlanVolumeMovesResponse, stack string) error {
	text := "nothing was moved:"
	for _, obstacle := range plan.Obstacles {
		text += "\n  " + escape.Line(obstacle)
	}
	if len(plan.Steps) == 0 {
		return errors.New(text)
	}
	a.Warn(plan.Warnings...)
	steps := make([]string, len(plan.Steps))
	for i, command := range plan.Steps {
		steps[i] = "  " + escape.Line(command)
	}
	purpose := "These steps copy the data and drain the node. The services are down until the last one."
	if stack != "" {
		purpose = "These steps copy those paths and move the stack. If they stop it, it is down until the last one."
	}
	return errors.New(text + "\n" + purpose + " You need SSH access to both nodes as root.\n\n" + strings.Join(steps, " &&\n"))
}

func printMovePlan(a *command.App, plan *skep.PlanVolumeMovesResponse) {
	for _, m := range plan.Moves {
		lines := []string{fmt.Sprintf("Move from %s to %s:", m.From.Hostname, m.To.Hostname)}
		if m.Stack != "" {
			lines[0] = fmt.Sprintf("Move stack %s from %s to %s:", m.Stack, m.From.Hostname, m.To.Hostname)
		}
		for _, v := range m.Volumes {
			lines = append(lines, "  "+movedDataText(v, m.To))
		}
		for _, f := range m.ContainerFiles {
			if f.LeftBehind == "" {
				lines = append(lines, fmt.Sprintf("  container %s.%d, %s in %d files", f.Service, f.Slot, output.BytesText(int64(f.SizeBytes)), f.Files))
			}
		}
		for _, line := range append(lines, "  stopped for the last pass: "+strings.Join(m.Services, ", ")) {
			fmt.Fprintln(a.Out, escape.Line(line))
		}
	}
	a.Warn(plan.Warnings...)
}

func movedDataText(v *skep.MovedVolume, to *skep.MoveEndpoint) string {
	text := fmt.Sprintf("%s, %s in %d files", coverage.Title(v.Name), output.BytesText(int64(v.SizeBytes)), v.Files)
	if v.IsFile {
		text = fmt.Sprintf("file %s, %s", v.Name, output.BytesText(int64(v.SizeBytes)))
	}
	switch {
	case v.ReplacesId != "":
		return text + "; it replaces the outdated copy on " + to.Hostname
	case v.ReplacesCopy:
		return text + "; the outdated copy on " + to.Hostname + " is kept under another name"
	}
	return text
}

// ConfirmDataChange asks a question before data is moved or restored, unless yes is set.
func ConfirmDataChange(a *command.App, question, participle string, yes bool) error {
	if yes {
		return nil
	}
	if in, ok := a.In.(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
		return fmt.Errorf("nothing was %s: there is no terminal to ask on; add --yes", participle)
	}
	yes, err := command.Confirm(a.In, a.Err, question)
	if err == nil && !yes {
		return errors.New("cancelled")
	}
	return err
}

func volumeMoves(client skep.VolumeMovesClient) command.DataOperations[*skep.VolumeMove] {
	return command.DataOperations[*skep.VolumeMove]{
		Name: "move", Describe: move.Summary,
		List: func(ctx context.Context) ([]*skep.VolumeMove, error) {
			r, err := client.ListVolumeMoves(ctx, &skep.ListVolumeMovesRequest{})
			return r.GetMoves(), err
		},
	}
}

// printMoved reports the moves that have succeeded, and fails unless all have. planned holds the warnings that the plan has shown.
func printMoved(a *command.App, moves []*skep.VolumeMove, planned []string) error {
	var failures []error
	for _, m := range moves {
		what := move.Summary(m)
		switch {
		case !m.Moved:
			failures = append(failures, errors.New(escape.Line(fmt.Sprintf("%s stayed on node %s: %s", what, m.From.Hostname, m.Failure))))
		case m.Failure != "":
			failures = append(failures, errors.New(escape.Line(fmt.Sprintf("%s moved to node %s, but %s", what, m.To.Hostname, m.Failure))))
		default:
			for _, line := range movedLines(m) {
				fmt.Fprintln(a.Out, escape.Line(line))
			}
		}
		a.WarnExcept(planned, m.Warnings)
	}
	return errors.Join(failures...)
}

// movedLines reports a move that has succeeded, and how to delete the data that it has left. It leaves out read-only
// paths and folders without a claim, which may be the owner's source files.
func movedLines(m *skep.VolumeMove) []string {
	lines := []string{fmt.Sprintf("Moved %s to %s.", move.Summary(m), m.To.Hostname)}
	var commands []string
	for _, v := range m.Volumes {
		if !path.IsAbs(v.Name) {
			commands = append(commands, fmt.Sprintf("  swarmctl volume discard %s --node %s", v.Name, m.From.Hostname))
		}
	}
	if len(commands) > 0 {
		lines[0] += fmt.Sprintf(" To delete the outdated data on %s, run:", m.From.Hostname)
		lines = append(lines, commands...)
	}
	if len(m.OutdatedPaths) > 0 {
		lines = append(lines, fmt.Sprintf("Node %s keeps these outdated copies, which you can delete there:", m.From.Hostname))
		for _, name := range m.OutdatedPaths {
			lines = append(lines, "  "+name)
		}
	}
	if len(m.Replaced) > 0 {
		lines = append(lines, fmt.Sprintf("To delete the copies that it has replaced on %s, run:", m.To.Hostname))
		for _, name := range m.Replaced {
			lines = append(lines, fmt.Sprintf("  swarmctl volume discard %s --node %s", escape.Argument(name), m.To.Hostname))
		}
	}
	return lines
}

func volumeMoveProgress(moves []*skep.VolumeMove) output.Step {
	var s output.Step
	for _, m := range moves {
		finished := m.Phase == skep.VolumeMove_ENDED && m.DrainId == ""
		if finished {
			s.Done++
		}
		s.Parts = append(s.Parts, output.Part{Name: move.Summary(m) + ":", Text: volumeMoveState(m), Finished: finished})
	}
	s.All, s.Reached = len(moves), s.Done == len(moves)
	if len(moves) > 1 {
		s.Text = fmt.Sprintf("%d of %d moves have ended", s.Done, s.All)
		return s
	}
	m := moves[0]
	s = output.Step{Text: volumeMoveState(m), Reached: s.Reached}
	if m.DoneBytes > 0 {
		s.Done, s.All = int(100*m.DoneBytes/max(move.Size(m), m.DoneBytes)), 100
	}
	return s
}

// volumeMoveState says what a move is doing, or how it has ended.
func volumeMoveState(m *skep.VolumeMove) string {
	text := map[skep.VolumeMove_Phase]string{
		skep.VolumeMove_COPYING: "copying", skep.VolumeMove_STOPPING: "stopping the tasks",
		skep.VolumeMove_VERIFYING: "copying the changes and verifying", skep.VolumeMove_SWITCHING: "switching",
		skep.VolumeMove_CONFIRMING: "confirming", skep.VolumeMove_STARTING: "starting the tasks", skep.VolumeMove_ENDED: "moved",
	}[m.Phase]
	switch size := move.Size(m); {
	case m.Failure != "" && m.Moved:
		return "moved, but " + m.Failure
	case m.Failure != "":
		return "not moved: " + m.Failure
	case m.Waiting != "":
		return text + " (" + m.Waiting + ")"
	case m.DoneBytes > 0 && m.DoneBytes < size && m.PassSeconds >= 1: // an earlier estimate would be far off
		left := time.Duration(m.PassSeconds * float64(size-m.DoneBytes) / float64(m.DoneBytes) * float64(time.Second))
		return fmt.Sprintf("%s, %s of %s, %v left", text, output.BytesText(int64(m.DoneBytes)), output.BytesText(int64(size)),
			max(left.Round(time.Second), time.Second))
	}
	return text
}

func newVolumeMovesCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "moves", Short: "List the running volume moves and those of the last day", Args: command.Arguments(0, 0),
		Example: "  swarmctl volume moves",
		RunE: func(c *cobra.Command, _ []string) error {
			return withVolumeMoves(a, func(client skep.VolumeMovesClient) error {
				r, err := client.ListVolumeMoves(c.Context(), &skep.ListVolumeMovesRequest{})
				if err != nil {
					return err
				}
				if a.Format == "json" {
					return output.WriteJSONArray(a.Out, r.Moves)
				}
				return output.PrintTable(a.Console, r.Moves, []output.Column[*skep.VolumeMove]{
					{Title: "VOLUMES", Value: func(m *skep.VolumeMove) string { _, names, _ := strings.Cut(move.Summary(m), " "); return names }},
					{Title: "FROM", Value: func(m *skep.VolumeMove) string { return m.From.Hostname }},
					{Title: "TO", Value: func(m *skep.VolumeMove) string { return m.To.Hostname }},
					{Title: "STARTED", Value: func(m *skep.VolumeMove) string { return output.Age(time.Now(), m.StartedAt) }},
					{Title: "STATE", Value: volumeMoveState},
				})
			})
		},
	}
}

func newVolumeCancelMoveCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "cancel-move VOLUME", Short: "Cancel the move of a local volume", Args: command.Arguments(1, 1),
		Long: `Cancel the move of a local volume and of the volumes that move with it. Services that
were stopped for the move restart on the old node. For 'swarmctl stack move', give the
name of the stack.`,
		Example: "  swarmctl volume cancel-move shop_data",
		RunE: func(c *cobra.Command, args []string) error {
			return withVolumeMoves(a, func(client skep.VolumeMovesClient) error {
				r, err := client.CancelVolumeMove(c.Context(), &skep.CancelVolumeMoveRequest{Volume: args[0]})
				if err == nil {
					fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Cancelled. Node %s keeps %s.", r.Move.From.Hostname, move.Summary(r.Move))))
				}
				return err
			})
		},
	}
}
