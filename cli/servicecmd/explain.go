package servicecmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/state"
)

func newTaskExplainCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "explain TASK", Short: "Explain why a task is not running", Args: command.Arguments(1, 1),
		Long: `Explain why a task is not running and how to fix it.

Fields of -o json (empty fields are omitted):

  cause       NONE           The task is running
              NO_NODE        No node can run the task
              NETWORK        Waiting for a network or an address
              SECRET         Waiting for a secret driver
              VOLUME         Waiting for a volume to be published to the node
              LOCAL_DATA     Waiting for the node that holds its local volume
              PREDECESSOR    Waiting for the previous task to stop
              RESTART_DELAY  Waiting for the restart delay
              STARTING       The node is starting the task
              NODE_DOWN      The node is down
              STOPPED        The task is being stopped
              ENDED          The task has exited
              GIVEN_UP       The task has exited and will not be restarted
              UPDATE_PAUSED  The task has exited and its update is paused
  verdict     The cause as a sentence
  since       When the task entered its state
  next_try    When the restart delay expires
  next        Suggested action
  nodes       Number of nodes considered
  exclusions  Why nodes were rejected: text, nodes, alone (nodes with no other reason)
  nearest     The closest matches: node_id, hostname, lacks
  attempts    Earlier tasks of the slot, newest first: task_id, node_id, ended_at, state, error
  check_output  The last output of a failed health check, from a paired node`,
		Example: "  swarmctl task explain web.3\n  swarmctl task explain web.3 -o json",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			insight, err := a.Conn.Insight()
			if err != nil {
				return err
			}
			t, err := taskFinder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			e, err := insight.ExplainTask(c.Context(), &skep.ExplainTaskRequest{TaskId: t.Id})
			if err != nil {
				return err
			}
			return output.Inspect(a.Console, e, func(s *output.Summary) { explainTask(s, e, time.Now()) })
		},
	}
}

func newServiceExplainCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "explain SERVICE", Short: "Explain why a service has not converged", Args: command.Arguments(1, 1),
		Long: `Explain why a service has not converged.

Fields of -o json (empty fields are omitted):

  convergence  state (CONVERGED, PROGRESSING, STALLED or FAILED), down, reason, wait, and the
               counts desired, running, up_to_date, completed and given_up
  verdict      Task counts as a sentence
  update       Status of the latest update
  next         Suggested action
  tasks        The first 20 tasks that are not running, as in 'swarmctl task explain'
  more         Number of further tasks that are not running
  left_out     Nodes without a task of a global service: node_id, hostname, lacks
  check_output The last output of a failed health check, from a paired node`,
		Example: "  swarmctl service explain web",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			insight, err := a.Conn.Insight()
			if err != nil {
				return err
			}
			svc, err := command.ServiceFinder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			e, err := insight.ExplainService(c.Context(), &skep.ExplainServiceRequest{ServiceId: svc.Id})
			if err != nil {
				return err
			}
			err = output.Inspect(a.Console, e, func(s *output.Summary) {
				s.Line("Service", e.Name)
				if c := e.Convergence; c != nil {
					s.Line("State", strings.TrimSuffix(output.EnumTitle(c.State)+": "+cmp.Or(c.Reason, c.Wait.GetText()), ": "))
					if left := time.Until(c.Wait.GetDeadline().AsTime()); left > 0 {
						s.Line("Time left", left.Round(time.Second).String())
					}
				}
				s.Line("Verdict", e.Verdict)
				s.Line("Health check", e.CheckOutput)
				reason := state.PlainUpdateMessage(e.GetConvergence().GetReason(), nil)
				if update := state.PlainUpdateMessage(e.Update, nil); !strings.Contains(reason, update) {
					s.Line("Update", update)
				}
				s.Line("Next", e.Next)
				for _, t := range e.Tasks {
					fmt.Fprintln(s.Writer)
					explainTask(s, t, time.Now())
				}
				if e.More > 0 {
					s.Linef("More", "%d other tasks are not running", e.More)
				}
				for _, n := range e.LeftOut {
					s.Line("Not on "+cmp.Or(n.Hostname, n.NodeId), "it "+strings.Join(n.Lacks, ", "))
				}
			})
			if err == nil && a.Format != "json" {
				printLogsOfFailure(c.Context(), a, control, e.GetConvergence().GetFailedTaskId())
			}
			return err
		},
	}
}

func explainTask(s *output.Summary, e *skep.TaskExplanation, now time.Time) {
	s.Line("Task", strings.TrimSuffix(e.Name, "."+e.TaskId))
	s.Line("Verdict", e.Verdict)
	s.Line("Health check", e.CheckOutput)
	s.Line("Since", output.Age(now, e.Since))
	for _, x := range e.Exclusions {
		text := x.Text
		if x.Alone > 0 && len(e.Exclusions) > 1 {
			text += fmt.Sprintf(" (the only reason on %d)", x.Alone)
		}
		s.Line("Reason", text)
	}
	for _, n := range e.Nearest {
		s.Line("Node "+cmp.Or(n.Hostname, n.NodeId), strings.Join(n.Lacks, ", "))
	}
	if len(e.Nearest) == 0 { // otherwise the node lines already show it
		s.Line("Next", e.Next)
	}
	for _, t := range e.Attempts {
		s.Line("Previous", strings.TrimSuffix(fmt.Sprintf("%s %s: %s", t.State, output.Age(now, t.EndedAt), t.Error), ": "))
	}
}
