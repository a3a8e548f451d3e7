package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/stack/compose"
)

const rollbackNote = "Volumes, the data in them and secrets stay as they are, and completed jobs do not run again."

func newStackRollbackCommand(a *app) *cobra.Command {
	var flags stackFlags
	var waiting waitFlags
	var number uint64
	var message string
	var yes bool
	c := &cobra.Command{
		Use: "rollback STACK", Short: "Restore an earlier revision of a stack", Args: stackArguments(1),
		Long: `Show a plan, and restore the services and configs of an earlier revision as a new
one. Services that were added since are removed. Volumes, the data in them and
secrets stay as they are, and completed jobs do not run again.`,
		Example: "  swarmctl stack rollback app\n  swarmctl stack rollback --to 3 --yes app",
	}
	set := c.Flags()
	set.Uint64Var(&number, "to", 0, "Restore revision `N` instead of the last good one before the current")
	set.BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation")
	set.StringVarP(&message, "message", "m", "", "Record `TEXT` with the new revision")
	set.BoolVar(&flags.preserveScale, "preserve-scale", false, "Keep the current replica counts")
	set.BoolVar(&flags.sendLogin, "with-registry-auth", false, "Send your 'docker login' credentials to the nodes")
	set.BoolVar(&flags.showEnv, "show-env", false, "Show the values of environment variables in the plan")
	waiting.register(set)
	c.RunE = func(c *cobra.Command, args []string) error {
		if set.Changed("to") && number == 0 {
			return usageError(c, errors.New("invalid --to 0: revisions are numbered from 1"))
		}
		r, err := a.readRevision(c.Context(), &skep.ReadStackRevisionRequest{Stack: args[0], Number: number}, flags)
		if err != nil {
			return err
		}
		plan, err := r.plan(c.Context())
		if err != nil {
			return err
		}
		if a.format == "json" {
			err = a.printPlanJSON(proto.CloneOf(plan))
		} else if plan.GetChanged() {
			printPlan(a.Out, plan)
		} else {
			fmt.Fprintf(a.Out, "No changes: the stack matches %s.\n", r.rollbackTarget())
		}
		if err == nil && plan.GetChanged() {
			fmt.Fprintf(a.Err, "This restores %s. %s\n", r.rollbackTarget(), rollbackNote)
			err = a.confirmRollback(yes)
		}
		if err != nil {
			return err
		}
		return newStackDeployment(a, r, plan, waiting).run(c.Context(), message)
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
	r := &stackRequest{Stack: &compose.Stack{Name: which.Stack}, flags: flags, rollback: true}
	r.client = skep.NewStacksClient(a.conn.grpc)
	stream, err := history.ReadRevision(ctx, which)
	for err == nil {
		var part *skep.StackPart
		part, err = stream.Recv()
		switch p := part.GetPart().(type) {
		case *skep.StackPart_Options:
			r.restores = p.Options.GetRecord().GetRestores()
		case *skep.StackPart_Network:
			r.Networks = append(r.Networks, compose.Network{Spec: p.Network})
		case *skep.StackPart_Config:
			r.Configs = append(r.Configs, compose.Config{Spec: p.Config})
		case *skep.StackPart_Service:
			r.Services = append(r.Services, restoredService(p.Service))
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, explainNoHistory(err)
	}
	return r, r.addLogins()
}

func restoredService(s *skep.StackService) compose.Service {
	service := compose.Service{Spec: s.Spec}
	for _, d := range s.DependsOn {
		service.DependsOn = append(service.DependsOn, compose.Dependency{
			Service: d.Service, Condition: compose.Condition(d.Condition), Optional: d.Optional,
		})
	}
	return service
}

func (r *stackRequest) rollbackTarget() string {
	if r.restores == 0 {
		return "the state before the deploy"
	}
	return fmt.Sprintf("revision %d", r.restores)
}

// runAtomically deploys, and rolls the stack back if that fails or times out.
func (d *stackDeployment) runAtomically(ctx context.Context, message string) error {
	name := d.request.Name
	undo, err := d.readRevision(ctx, &skep.ReadStackRevisionRequest{Stack: name, UndoNext: true}, d.request.flags)
	if err != nil {
		return fmt.Errorf("--atomic: %w", err)
	}
	undo.assumeOrderOf(d.request)
	failure := d.deploy(ctx, message)
	if !slices.Contains([]int{ExitFailed, ExitTimeout, ExitError}, ExitStatus(failure)) || !d.recorded {
		return d.finish(ctx, failure)
	}
	d.setOutcome(ctx, skep.StackRevision_FAILED)
	d.say("Rolling stack %s back to %s", name, undo.rollbackTarget())
	cause := d.conn.errorText(failure)
	if i := strings.LastIndex(cause, "\n"); i > 0 && ExitStatus(failure) == ExitTimeout {
		cause = cause[:i] // the last line says that the operation continues
	}
	var plan *skep.StackPlan
	err = d.call(ctx, func(ctx context.Context) (err error) {
		plan, err = undo.plan(ctx)
		return err
	})
	if err == nil {
		err = newStackDeployment(d.app, undo, plan, d.flags).run(ctx, "")
	}
	if err != nil {
		return exitf(ExitFailed, "%s\nThe rollback to %s failed too: %s",
			cause, undo.rollbackTarget(), d.conn.errorText(err))
	}
	return exitf(ExitFailed, "%s\nStack %s was rolled back to %s. Volumes and the data in them stay as they are.",
		cause, name, undo.rollbackTarget())
}

// suggestRollback adds the way back to the error of a failed deployment, if there is one.
func (d *stackDeployment) suggestRollback(ctx context.Context, failure error) error {
	history, err := d.conn.stackHistory()
	if ExitStatus(failure) != ExitFailed || err != nil {
		return failure
	}
	r, _ := history.ListRevisions(ctx, &skep.ListStackRevisionsRequest{Stack: d.request.Name}) // only for the advice
	if !slices.ContainsFunc(r.GetRevisions(), func(v *skep.StackRevision) bool {
		return v.Number < d.revision && v.Outcome == skep.StackRevision_SUCCEEDED
	}) {
		return failure
	}
	return exitf(ExitFailed, "%s\nTo go back to the last revision that succeeded, run 'swarmctl stack rollback %s'.",
		d.conn.errorText(failure), d.request.Name)
}

// assumeOrderOf gives a state that no deployment has recorded the dependencies of the files.
func (r *stackRequest) assumeOrderOf(files *stackRequest) {
	if r.restores != 0 || slices.ContainsFunc(r.Services, func(s compose.Service) bool { return len(s.DependsOn) > 0 }) {
		return
	}
	dependencies := map[string][]compose.Dependency{}
	for _, s := range files.Services {
		dependencies[s.Spec.Annotations.Name] = s.DependsOn
	}
	for i, s := range r.Services {
		r.Services[i].DependsOn = dependencies[s.Spec.Annotations.Name]
	}
}
