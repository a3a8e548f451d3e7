package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/move"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
)

func (a *app) withVolumeMoves(f func(skep.VolumeMovesClient) error) error {
	return withClient(a.conn, skep.NewVolumeMovesClient, f)
}

// engineFinder is [nodeFinder] for a node with data. Until they are paired, a swarmd has the same name as its engine.
func engineFinder(control api.ControlClient) finder[*api.Node] {
	f := nodeFinder(control)
	list := f.list
	f.list = func(ctx context.Context, q query) ([]*api.Node, error) {
		nodes, err := list(ctx, q)
		if engines := slices.DeleteFunc(slices.Clone(nodes), pair.WantsEngine); len(engines) > 0 {
			return engines, err
		}
		return nodes, err
	}
	return f
}

// nodeIDs replaces each reference to a node that is not empty with the node's ID.
func (a *app) nodeIDs(ctx context.Context, references ...*string) error {
	control, err := a.conn.control()
	if err != nil {
		return err
	}
	for _, reference := range references {
		if *reference == "" {
			continue
		}
		n, err := engineFinder(control).find(ctx, *reference)
		if err != nil {
			return err
		}
		*reference = n.Id
	}
	return nil
}

// dataMoveFlags are shared by 'volume move', 'stack move' and 'node drain --move-data'.
type dataMoveFlags struct {
	request     skep.PlanVolumeMovesRequest
	yes, detach bool
}

func newVolumeMoveCommand(a *app) *cobra.Command {
	var flags dataMoveFlags
	c := &cobra.Command{
		Use: "move VOLUME --to NODE", Short: "Move a local volume and its services to another node", Args: arguments(1, 1),
		Long: `Move a local volume to another node, together with the services that use it and
their other volumes.

The volumes are copied while the services run. The services then stop until what has
changed is copied and verified, and start on the new node. If anything fails before
that, they start again on the old node, whose data a move never changes.

The leader runs the move, so it continues if this command is interrupted. Both nodes
need swarmd with --engine.`,
		Example: "  swarmctl volume move shop_data --to host-2",
		RunE: func(c *cobra.Command, args []string) error {
			if flags.request.Volume = args[0]; args[0] == "" || flags.request.To == "" {
				return usageError(c, errors.New("name the volume, and the node to move it to with --to"))
			}
			_, err := a.moveData(c.Context(), &flags)
			return err
		},
	}
	c.Flags().StringVar(&flags.request.To, "to", "", "The `NODE` to move the volume to")
	c.Flags().StringVar(&flags.request.From, "from", "", "The `NODE` that has the volume, if several nodes have one")
	c.Flags().BoolVarP(&flags.yes, "yes", "y", false, "Do not ask for confirmation")
	c.Flags().BoolVarP(&flags.detach, "detach", "d", false, "Exit once the move has begun")
	return c
}

// moveData shows a plan, asks, and runs it. It reports whether there was anything to move.
func (a *app) moveData(ctx context.Context, flags *dataMoveFlags) (moved bool, _ error) {
	if err := a.nodeIDs(ctx, &flags.request.From, &flags.request.To); err != nil {
		return false, err
	}
	err := a.withVolumeMoves(func(client skep.VolumeMovesClient) error {
		if flags.request.Stack != "" {
			if err := a.conn.requireRelease(ctx); err != nil {
				return err
			}
		}
		plan, err := client.PlanVolumeMoves(ctx, &flags.request)
		if err != nil {
			return err
		}
		if len(plan.Obstacles) > 0 {
			return a.refusedMove(plan, flags.request.Stack)
		}
		a.printMovePlan(plan)
		moved = len(plan.Moves) > 0
		if !moved && plan.LeavesFiles {
			return a.confirmData("Drain the node without those files?", "drained", flags.yes)
		}
		if !moved {
			return nil
		}
		if err := a.confirmData("Move?", "moved", flags.yes); err != nil {
			return err
		}
		moves := volumeMoves(client)
		started, err := moves.startOnce(ctx, a.poller, plan.Moves, func() ([]*skep.VolumeMove, error) {
			r, err := client.StartVolumeMoves(ctx, &skep.StartVolumeMovesRequest{Plan: &flags.request, Confirmed: plan.Moves})
			return r.GetMoves(), err
		})
		if err != nil {
			return err
		}
		if flags.detach {
			fmt.Fprintln(a.Out, "The leader runs the move; see 'swarmctl volume moves'.")
			return nil
		}
		if err := moves.await(ctx, a.poller, started, volumeMoveProgress); err != nil {
			return err
		}
		return a.printMoved(started, plan.Warnings)
	})
	return moved, err
}

// refusedMove returns the error for a plan with obstacles. Its steps can be pasted at once, and end at the first failure.
// stack is empty unless the plan is for one.
func (a *app) refusedMove(plan *skep.PlanVolumeMovesResponse, stack string) error {
	text := "nothing was moved:"
	for _, obstacle := range plan.Obstacles {
		text += "\n  " + escape.Line(obstacle)
	}
	if len(plan.Steps) == 0 {
		return errors.New(text)
	}
	a.warn(plan.Warnings...)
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

func (a *app) printMovePlan(plan *skep.PlanVolumeMovesResponse) {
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
				lines = append(lines, fmt.Sprintf("  container %s.%d, %s in %d files", f.Service, f.Slot, bytesText(int64(f.SizeBytes)), f.Files))
			}
		}
		for _, line := range append(lines, "  stopped for the last pass: "+strings.Join(m.Services, ", ")) {
			fmt.Fprintln(a.Out, escape.Line(line))
		}
	}
	a.warn(plan.Warnings...)
}

func movedDataText(v *skep.MovedVolume, to *skep.MoveEndpoint) string {
	text := fmt.Sprintf("%s, %s in %d files", coverage.Title(v.Name), bytesText(int64(v.SizeBytes)), v.Files)
	if v.IsFile {
		text = fmt.Sprintf("file %s, %s", v.Name, bytesText(int64(v.SizeBytes)))
	}
	switch {
	case v.ReplacesId != "":
		return text + "; it replaces the outdated copy on " + to.Hostname
	case v.ReplacesCopy:
		return text + "; the outdated copy on " + to.Hostname + " is kept under another name"
	}
	return text
}

// confirmData asks a question before data is moved or restored, unless yes is set.
func (a *app) confirmData(question, participle string, yes bool) error {
	if yes {
		return nil
	}
	if in, ok := a.In.(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
		return fmt.Errorf("nothing was %s: there is no terminal to ask on; add --yes", participle)
	}
	yes, err := confirm(a.In, a.Err, question)
	if err == nil && !yes {
		return errors.New("cancelled")
	}
	return err
}

func volumeMoves(client skep.VolumeMovesClient) dataOperations[*skep.VolumeMove] {
	return dataOperations[*skep.VolumeMove]{
		name: "move", describe: move.Summary,
		list: func(ctx context.Context) ([]*skep.VolumeMove, error) {
			r, err := client.ListVolumeMoves(ctx, &skep.ListVolumeMovesRequest{})
			return r.GetMoves(), err
		},
	}
}

// printMoved reports the moves that have succeeded, and fails unless all have. planned holds the warnings that the plan has shown.
func (a *app) printMoved(moves []*skep.VolumeMove, planned []string) error {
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
		a.warnExcept(planned, m.Warnings)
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

func volumeMoveProgress(moves []*skep.VolumeMove) step {
	var s step
	for _, m := range moves {
		finished := m.Phase == skep.VolumeMove_ENDED && m.DrainId == ""
		if finished {
			s.done++
		}
		s.parts = append(s.parts, part{name: move.Summary(m) + ":", text: volumeMoveState(m), finished: finished})
	}
	s.all, s.reached = len(moves), s.done == len(moves)
	if len(moves) > 1 {
		s.text = fmt.Sprintf("%d of %d moves have ended", s.done, s.all)
		return s
	}
	m := moves[0]
	s = step{text: volumeMoveState(m), reached: s.reached}
	if m.DoneBytes > 0 {
		s.done, s.all = int(100*m.DoneBytes/max(move.Size(m), m.DoneBytes)), 100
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
		return fmt.Sprintf("%s, %s of %s, %v left", text, bytesText(int64(m.DoneBytes)), bytesText(int64(size)),
			max(left.Round(time.Second), time.Second))
	}
	return text
}

func newVolumeMovesCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "moves", Short: "List the running volume moves and those of the last day", Args: arguments(0, 0),
		Example: "  swarmctl volume moves",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.withVolumeMoves(func(client skep.VolumeMovesClient) error {
				r, err := client.ListVolumeMoves(c.Context(), &skep.ListVolumeMovesRequest{})
				if err != nil {
					return err
				}
				if a.format == "json" {
					return writeJSONArray(a.Out, r.Moves)
				}
				return rows(a.console, r.Moves, []column[*skep.VolumeMove]{
					{"VOLUMES", func(m *skep.VolumeMove) string { _, names, _ := strings.Cut(move.Summary(m), " "); return names }},
					{"FROM", func(m *skep.VolumeMove) string { return m.From.Hostname }},
					{"TO", func(m *skep.VolumeMove) string { return m.To.Hostname }},
					{"STARTED", func(m *skep.VolumeMove) string { return age(time.Now(), m.StartedAt) }},
					{"STATE", volumeMoveState},
				})
			})
		},
	}
}

func newVolumeCancelMoveCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "cancel-move VOLUME", Short: "Cancel the move of a local volume", Args: arguments(1, 1),
		Long: `Cancel the move of a local volume and of the volumes that move with it. Services that
were stopped for the move restart on the old node. For 'swarmctl stack move', give the
name of the stack.`,
		Example: "  swarmctl volume cancel-move shop_data",
		RunE: func(c *cobra.Command, args []string) error {
			return a.withVolumeMoves(func(client skep.VolumeMovesClient) error {
				r, err := client.CancelVolumeMove(c.Context(), &skep.CancelVolumeMoveRequest{Volume: args[0]})
				if err == nil {
					fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Cancelled. Node %s keeps %s.", r.Move.From.Hostname, move.Summary(r.Move))))
				}
				return err
			})
		},
	}
}
