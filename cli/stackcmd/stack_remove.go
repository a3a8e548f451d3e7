package stackcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

func newStackRemoveCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	var volumes, yes bool
	c := &cobra.Command{
		Use: "rm STACK…", Aliases: []string{"remove", "down"}, Short: "Remove one or more stacks", Args: stackArguments(-1),
		Long: `Remove the services of a stack, wait until their tasks are gone, and then remove its
secrets, configs, networks and history. Volumes and external objects stay, and so does a
local network that is in use or that Skep has not created.

With --volumes, list the volumes that the stack has created on every machine, ask, and
delete them too, with the copies of them that restores have replaced. Folders and the
volumes that stand for them, external and shared volumes, and backups stay. If a machine
is down, run the command again once it is back.`,
	}
	waiting.RegisterDetach(c.Flags())
	waiting.RegisterTimeout(c.Flags())
	c.Flags().BoolVarP(&volumes, "volumes", "v", false, "Also delete the stack's own volumes")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask before deleting volumes")
	c.RunE = func(c *cobra.Command, args []string) error {
		if volumes && waiting.Detach {
			return command.UsageError(c, errors.New("--volumes has to wait until the tasks are gone: leave out --detach"))
		}
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		var first error
		for _, name := range args {
			nameSubject(a, name)
			r := stackRemoval{App: a, control: control, name: name, flags: waiting, withVolumes: volumes, yes: yes}
			if err := r.run(c.Context()); first == nil {
				first = err
			} else if err != nil {
				a.PrintError(err)
			}
		}
		return first
	}
	return c
}

// stackRemoval removes one stack. It finds everything by label, so a second run resumes the first.
type stackRemoval struct {
	*command.App
	control api.ControlClient
	name    string
	flags   command.WaitFlags
	// withVolumes and yes are --volumes and --yes.
	withVolumes, yes bool

	volumes    []*skep.StackVolume // that the user has agreed to delete
	keptCopies []*skep.StackVolume // the replaced copies that stay
	services   []*api.Service      // as they were before their removal
	found      bool
	kept       []string // why objects could not be removed
}

func (r *stackRemoval) run(ctx context.Context) error {
	for _, remove := range []func(context.Context) error{
		r.confirmVolumes, r.endDeploys, r.removeServices, r.awaitTasks, r.removeSecrets, r.removeConfigs, r.removeNetworks, r.removeHistory,
		r.removeLocalNetworks, r.awaitLoopbackPorts, r.deleteVolumes,
	} {
		if err := remove(ctx); err != nil {
			return err
		}
	}
	switch {
	case len(r.kept) > 0:
		return fmt.Errorf("stack %s was not removed completely:\n%s", r.name, strings.Join(r.kept, "\n"))
	case !r.found:
		return errNoStack(r.name)
	}
	rememberRemoval(ctx, r.App, r.name)
	return nil
}

// endDeploys keeps the leader from writing the stack's services again.
func (r *stackRemoval) endDeploys(ctx context.Context) error {
	deploys, err := r.Conn.Deploys()
	if err == nil {
		_, err = deploys.CancelDeploy(ctx, &skep.CancelDeployRequest{Stack: r.name, Removing: true})
	}
	if command.IsUnimplemented(err) {
		return nil
	}
	return err
}

// awaitTasks waits until the stack's tasks are gone or, with --detach, told to stop.
func (r *stackRemoval) awaitTasks(ctx context.Context) error {
	stranded, err := r.awaitStops(ctx, func(*api.Task) bool { return false })
	if err != nil {
		return err
	}
	if stranded > 0 {
		r.Warn(fmt.Sprintf("stack %s has %s on nodes that are down; each node stops them when it returns", r.name, output.TaskCount(stranded)))
	}
	return nil
}

// awaitStops waits for the stack's tasks but those that stay, and returns how many of them are on nodes that are down.
func (r *stackRemoval) awaitStops(ctx context.Context, stays func(*api.Task) bool) (stranded int, _ error) {
	var most int
	err := r.Poller.Await(ctx, command.Operation{
		Name: r.name, What: "the tasks of stack " + r.name + " to stop", See: "swarmctl task ls --all", Flags: r.flags,
		Poll: func(ctx context.Context) (output.Step, error) {
			listed, err := r.control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{Labels: command.StackFilter(r.name)}})
			if err != nil {
				return output.Step{}, err
			}
			nodes, err := r.control.ListNodes(ctx, &api.ListNodesRequest{})
			if err != nil {
				return output.Step{}, err
			}
			left := 0
			stranded = 0
			for _, t := range slices.DeleteFunc(listed.Tasks, stays) {
				reachable := slices.ContainsFunc(nodes.Nodes, func(n *api.Node) bool { return n.Id == t.NodeId && !model.NodeLost(n) })
				switch {
				case model.Wanted(t.DesiredState), !r.flags.Detach && (reachable || t.NodeId == ""):
					left++
				case !reachable && t.NodeId != "" && !model.Terminal(t.GetStatus().GetState()):
					stranded++
				}
			}
			if most = max(most, left); most == 0 {
				return output.Step{Reached: true}, nil
			}
			r.found = true
			return output.Step{Text: output.TaskCount(left) + " left", Done: most - left, All: most, Reached: left == 0}, nil
		},
	})
	if command.ExitStatus(err) == command.ExitTimeout || command.ExitStatus(err) == command.ExitInterrupted {
		return 0, command.Exitf(command.ExitStatus(err), "%s\nRun the command again to remove the rest of the stack.", r.Conn.ErrorText(err))
	}
	return stranded, err
}

// awaitLoopbackPorts waits until another program can take the ports, which a node keeps open for a replacement task.
func (r *stackRemoval) awaitLoopbackPorts(ctx context.Context) error {
	request := &skep.ConvergenceRequest{LoopbackPorts: map[string]string{}}
	for _, s := range r.services {
		if ports, _ := state.LoopbackPorts(s.Spec.GetTask()); len(ports) > 0 {
			request.LoopbackPorts[command.ServiceName(s)] = state.FormatLoopbackPorts(ports)
		}
	}
	if len(request.LoopbackPorts) == 0 || r.flags.Detach {
		return nil
	}
	return r.Poller.Await(ctx, command.Operation{
		Name: r.name, What: "the loopback ports of stack " + r.name + " to close", See: "swarmctl cluster health", Flags: r.flags,
		Poll: func(ctx context.Context) (output.Step, error) {
			response, err := skep.NewServiceInsightClient(r.Conn.GRPC).Convergence(ctx, request)
			if nodes := response.GetLoopbackNodes(); len(nodes) > 0 {
				return output.Step{Text: "closing the loopback ports on " + strings.Join(nodes, ", ")}, nil
			}
			return output.Step{Reached: true}, err
		},
	})
}

// removed reports the outcome of a removal. It returns only errors that also prevent the next ones.
func (r *stackRemoval) removed(kind, name string, err error) error {
	r.found = true
	switch status.Code(err) {
	case codes.OK:
		fmt.Fprintln(r.Out, "Removed", kind, escape.Line(name))
	case codes.NotFound:
	case codes.InvalidArgument, codes.FailedPrecondition: // used outside the stack
		r.kept = append(r.kept, r.Conn.ErrorText(err))
	default:
		return err
	}
	return nil
}

func (r *stackRemoval) removeServices(ctx context.Context) error {
	services, err := command.StackServices(ctx, r.control, r.name)
	if err != nil || len(services) == 0 {
		return err
	}
	tasks, err := command.TasksOfServices(ctx, r.control, services...)
	if err != nil {
		return err
	}
	r.services = services
	keptData, err := keptDataLines(ctx, r.App, services, r.volumes)
	if err != nil {
		r.Warn("the volumes that stay cannot be listed: " + r.Conn.ErrorText(err))
	}
	if err := r.removeInOrder(ctx, services); err != nil {
		return err
	}
	for _, line := range slices.Concat(keptData, imageTagLines(services, tasks)) {
		fmt.Fprintln(r.Out, escape.Line(line))
	}
	return nil
}

func (r *stackRemoval) removeSecrets(ctx context.Context) error {
	listed, err := r.control.ListSecrets(ctx, &api.ListSecretsRequest{Filters: &api.ListSecretsRequest_Filters{Labels: command.StackFilter(r.name)}})
	if err != nil {
		return err
	}
	return removeAll(r, "secret", listed.GetSecrets(), func(id string) error {
		_, err := r.control.RemoveSecret(ctx, &api.RemoveSecretRequest{SecretId: id})
		return err
	})
}

func (r *stackRemoval) removeConfigs(ctx context.Context) error {
	listed, err := r.control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{Labels: command.StackFilter(r.name)}})
	if err != nil {
		return err
	}
	return removeAll(r, "config", listed.GetConfigs(), func(id string) error {
		_, err := r.control.RemoveConfig(ctx, &api.RemoveConfigRequest{ConfigId: id})
		return err
	})
}

func (r *stackRemoval) removeNetworks(ctx context.Context) error {
	listed, err := r.control.ListNetworks(ctx, &api.ListNetworksRequest{Filters: &api.ListNetworksRequest_Filters{Labels: command.StackFilter(r.name)}})
	if err != nil {
		return err
	}
	return removeAll(r, "network", listed.GetNetworks(), func(id string) error {
		_, err := r.control.RemoveNetwork(ctx, &api.RemoveNetworkRequest{NetworkId: id})
		return err
	})
}

func (r *stackRemoval) removeHistory(ctx context.Context) error {
	history, err := stackHistoryClient(r.Conn)
	if err == nil {
		_, err = history.RemoveRevisions(ctx, &skep.RemoveStackRevisionsRequest{Stack: r.name})
	}
	if command.IsUnimplemented(err) || status.Code(err) == codes.NotFound {
		return nil
	}
	return r.removed("history of stack", r.name, err)
}

func removeAll[T output.Annotated[S], S output.AnnotatedSpec](r *stackRemoval, kind string, objects []T, remove func(id string) error) error {
	slices.SortFunc(objects, func(x, y T) int { return cmp.Compare(output.SpecName[T, S](x), output.SpecName[T, S](y)) })
	for _, o := range objects {
		if err := r.removed(kind, output.SpecName[T, S](o), remove(o.GetId())); err != nil {
			return err
		}
	}
	return nil
}
