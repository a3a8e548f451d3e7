package stackcmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/stack/remark"
	"skep/internal/sys/escape"
)

// lossLines returns one line for each loss, with the services that it concerns.
func lossLines(losses []*skep.StackLoss) []string {
	var notes []remark.Remark
	for _, l := range losses {
		if note := remark.AboutService(remark.Loss, l.Service, l.Message); !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	return output.NoteLines(output.GroupNotes(notes))
}

// howToAccept names the flags that accept all losses.
func howToAccept(losses []*skep.StackLoss) string {
	var flags []string
	for _, l := range losses {
		if flag := "--accept-loss " + escape.Argument(l.Name); !slices.Contains(flags, flag) {
			flags = append(flags, flag)
		}
	}
	return "To deploy anyway, add " + strings.Join(flags, " ")
}

// refuseLosses returns the error of a deploy that the leader would refuse.
func refuseLosses(a *command.App, plan *skep.StackPlan) error {
	if a.Format == "json" {
		if err := printPlanJSON(a.Console, plan); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s\nNothing was changed. %s", strings.Join(lossLines(plan.Losses), "\nError: "), howToAccept(plan.Losses))
}

// explainLosses returns the error of the step Images. For builds that would lose values, that is refuseLosses.
func explainLosses(a *command.App, err error) error {
	if lost, ok := errors.AsType[*deployclient.LossError](err); ok {
		return refuseLosses(a, &skep.StackPlan{Stack: lost.Stack, Losses: lost.Losses})
	}
	return err
}
