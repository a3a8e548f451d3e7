package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/text/escape"
)

const rollbackNote = "Volumes, the data in them and secrets stay as they are, and completed jobs do not run again."

func newStackRollbackCommand(a *app) *cobra.Command { return newRollbackOf(a, &projectFlags{}) }

// newRollbackOf returns the command that rolls a stack back. project locates the stack's files, if it has any here.
func newRollbackOf(a *app, project *projectFlags) *cobra.Command {
	data := dataRollbackFlags{project: project}
	var flags stackFlags
	var waiting waitFlags
	var number uint64
	var message string
	var yes bool
	c := &cobra.Command{
		Use: "rollback STACK", Short: "Restore an earlier revision of a stack", Args: stackArguments(1),
		Long: `Show a plan, and restore the services and configs of an earlier revision as a new
one. Services that were added since are removed. Volumes, the data in them and
secrets stay as they are, and completed jobs do not run again.

With --with-data, the stack's data also returns to the last complete backup of that
revision. Use it when an update has migrated the data. The backup is downloaded while
the stack runs, the stack stops once, and the replaced data is kept. The leader goes
on if this command is interrupted. If it is unclear which backup you want, nothing
changes, and the command lists the choices.`,
		Example: "  swarmctl stack rollback app\n  swarmctl stack rollback --to 3 --yes app\n  swarmctl stack rollback --with-data app",
	}
	set := c.Flags()
	set.Uint64Var(&number, "to", 0, "Restore revision `N` instead of the last good one before the current")
	set.BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation")
	set.StringVarP(&message, "message", "m", "", "Record `TEXT` with the new revision")
	set.BoolVar(&flags.preserveScale, "preserve-scale", false, "Keep the current replica counts")
	set.BoolVar(&flags.sendLogin, "with-registry-auth", false, "Send your 'docker login' credentials to the nodes")
	set.BoolVar(&flags.showEnv, "show-env", false, "Show the values of environment variables in the plan")
	data.register(set)
	waiting.registerForDeploy(set)
	c.RunE = func(c *cobra.Command, args []string) error {
		if set.Changed("to") && number == 0 {
			return usageError(c, errors.New("invalid --to 0: revisions are numbered from 1"))
		}
		if err := data.check(set); err != nil {
			return usageError(c, err)
		}
		if err := a.conn.requireRelease(c.Context()); err != nil {
			return err
		}
		a.nameSubject(args[0])
		r, err := a.readRevision(c.Context(), &skep.ReadStackRevisionRequest{Stack: args[0], Number: number, WithData: data.withData}, flags)
		if err != nil {
			return err
		}
		plan, err := r.plan(c.Context())
		if err != nil {
			return err
		}
		if data.withData {
			data.defaultRevision = number == 0
			return a.rollBackWithData(c.Context(), r, plan, data, deployFlags{waitFlags: waiting, message: message}, yes)
		}
		if a.format == "json" {
			err = a.printPlanJSON(proto.CloneOf(plan))
		} else if plan.GetChanged() {
			memory := a.recallNotes(c.Context(), r.Name)
			printPlan(a.Out, memory.withoutRepeats(plan), "")
		} else {
			fmt.Fprintf(a.Out, "No changes: the stack matches %s%s.\n", r.rollbackTarget(), escape.Line(r.caveat(plan)))
		}
		a.warn(r.keptSecretWarnings()...)
		a.warnOfOlderImages(c.Context(), r, plan)
		if err == nil && plan.GetChanged() {
			fmt.Fprintf(a.Err, "This restores %s. %s\n", r.rollbackTarget(), rollbackNote)
			err = a.confirmRollback(yes)
		}
		if err != nil {
			return err
		}
		return a.deployStack(c.Context(), r, plan, deployFlags{waitFlags: waiting, message: message})
	}
	return c
}

func (a *app) confirmRollback(yes bool) error {
	if yes {
		return nil
	}
	if in, ok := a.In.(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
		return errors.New("nothing was changed: there is no terminal to ask on; add --yes to roll back")
	}
	yes, err := confirm(a.In, a.Err, "Roll back?")
	if err == nil && !yes {
		return errors.New("cancelled")
	}
	return err
}

// readRevision returns the request that restores a revision.
func (a *app) readRevision(ctx context.Context, which *skep.ReadStackRevisionRequest, flags stackFlags,
) (*stackRequest, error) {
	history, err := a.conn.stackHistory()
	if err != nil {
		return nil, err
	}
	flags.prune = true
	r := &stackRequest{Stack: &compose.Stack{Name: which.Stack}, flags: flags, rollback: true, conn: a.conn}
	r.facts = a.newSwarmFacts(ctx, which.Stack)
	stream, err := history.ReadRevision(ctx, which)
	for err == nil {
		var part *skep.StackPart
		part, err = stream.Recv()
		switch p := part.GetPart().(type) {
		case *skep.StackPart_Options:
			r.restores = p.Options.GetRecord().GetRestores()
			r.keptSecrets = p.Options.GetKeptSecrets()
		case *skep.StackPart_Network:
			r.Networks = append(r.Networks, compose.Network{Spec: p.Network})
		case *skep.StackPart_Config:
			r.Configs = append(r.Configs, compose.Config{Spec: p.Config})
		case *skep.StackPart_Service:
			r.Services = append(r.Services, restoredService(p.Service))
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	return r, r.addLogins()
}

func restoredService(s *skep.StackService) compose.Service {
	service := compose.Service{Spec: s.Spec, Mounts: s.Mounts}
	for _, d := range s.DependsOn {
		service.DependsOn = append(service.DependsOn, compose.Dependency{
			Service: d.Service, Condition: compose.Condition(d.Condition), Optional: d.Optional,
		})
	}
	return service
}

// keptSecretsCaveat names the secrets that a rollback does not restore, or is "".
func (r *stackRequest) keptSecretsCaveat() string {
	switch names := firstFew(r.keptSecrets, strings.Clone); len(r.keptSecrets) {
	case 0:
		return ""
	case 1:
		return "the secret " + names + " keeps its new value"
	default:
		return "the secrets " + names + " keep their new values"
	}
}

// keptSecretWarnings says how to restore those secrets.
func (r *stackRequest) keptSecretWarnings() []string {
	var warnings []string
	for _, name := range r.keptSecrets {
		warnings = append(warnings, fmt.Sprintf("a rollback does not restore the secret %s, which has changed since %s; "+
			"to set the old value, put it back into the secret's file or variable, and deploy again with the Compose files of that time", name, r.rollbackTarget()))
	}
	return warnings
}

func (r *stackRequest) rollbackTarget() string { return restoredState(r.restores) }

// restoredState names what a rollback or an undo returns to.
func restoredState(revision uint64) string {
	if revision == 0 {
		return "the state before the deploy"
	}
	return fmt.Sprintf("revision %d", revision)
}
