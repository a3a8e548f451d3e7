package cli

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
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

func newStackRemoveCommand(a *app) *cobra.Command {
	var waiting waitFlags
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
	waiting.registerDetach(c.Flags())
	waiting.registerTimeout(c.Flags())
	c.Flags().BoolVarP(&volumes, "volumes", "v", false, "Also delete the stack's own volumes")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask before deleting volumes")
	c.RunE = func(c *cobra.Command, args []string) error {
		if volumes && waiting.detach {
			return usageError(c, errors.New("--volumes has to wait until the tasks are gone: leave out --detach"))
		}
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		var first error
		for _, name := range args {
			a.nameSubject(name)
			r := stackRemoval{app: a, control: control, name: name, flags: waiting, withVolumes: volumes, yes: yes}
			if err := r.run(c.Context()); first == nil {
				first = err
			} else if err != nil {
				a.printError(err)
			}
		}
		return first
	}
	return c
}

// stackRemoval removes one stack. It finds everything by label, so a second run resumes the first.
type stackRemoval struct {
	*app
	control api.ControlClient
	name    string
	flags   waitFlags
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
	r.rememberRemoval(ctx, r.name)
	return nil
}

// endDeploys keeps the leader from writing the stack's services again.
func (r *stackRemoval) endDeploys(ctx context.Context) error {
	deploys, err := r.conn.deploys()
	if err == nil {
		_, err = deploys.CancelDeploy(ctx, &skep.CancelDeployRequest{Stack: r.name, Removing: true})
	}
	if isUnimplemented(err) {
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
		r.warn(fmt.Sprintf("stack %s has %s on nodes that are down; each node stops them when it returns", r.name, taskCount(stranded)))
	}
	return nil
}

// awaitStops waits for the stack's tasks but those that stay, and returns how many of them are on nodes that are down.
func (r *stackRemoval) awaitStops(ctx context.Context, stays func(*api.Task) bool) (stranded int, _ error) {
	var most int
	err := r.poller.await(ctx, operation{
		name: r.name, what: "the tasks of stack " + r.name + " to stop", see: "swarmctl task ls --all", flags: r.flags,
		poll: func(ctx context.Context) (step, error) {
			listed, err := r.control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{Labels: stackFilter(r.name)}})
			if err != nil {
				return step{}, err
			}
			nodes, err := r.control.ListNodes(ctx, &api.ListNodesRequest{})
			if err != nil {
				return step{}, err
			}
			left := 0
			stranded = 0
			for _, t := range slices.DeleteFunc(listed.Tasks, stays) {
				reachable := slices.ContainsFunc(nodes.Nodes, func(n *api.Node) bool { return n.Id == t.NodeId && !model.NodeLost(n) })
				switch {
				case model.Wanted(t.DesiredState), !r.flags.detach && (reachable || t.NodeId == ""):
					left++
				case !reachable && t.NodeId != "" && !model.Terminal(t.GetStatus().GetState()):
					stranded++
				}
			}
			if most = max(most, left); most == 0 {
				return step{reached: true}, nil
			}
			r.found = true
			return step{text: taskCount(left) + " left", done: most - left, all: most, reached: left == 0}, nil
		},
	})
	if ExitStatus(err) == ExitTimeout || ExitStatus(err) == ExitInterrupted {
		return 0, exitf(ExitStatus(err), "%s\nRun the command again to remove the rest of the stack.", r.conn.errorText(err))
	}
	return stranded, err
}

// awaitLoopbackPorts waits until another program can take the ports, which a node keeps open for a replacement task.
func (r *stackRemoval) awaitLoopbackPorts(ctx context.Context) error {
	request := &skep.ConvergenceRequest{LoopbackPorts: map[string]string{}}
	for _, s := range r.services {
		if ports, _ := state.LoopbackPorts(s.Spec.GetTask()); len(ports) > 0 {
			request.LoopbackPorts[serviceName(s)] = state.FormatLoopbackPorts(ports)
		}
	}
	if len(request.LoopbackPorts) == 0 || r.flags.detach {
		return nil
	}
	return r.poller.await(ctx, operation{
		name: r.name, what: "the loopback ports of stack " + r.name + " to close", see: "swarmctl cluster health", flags: r.flags,
		poll: func(ctx context.Context) (step, error) {
			response, err := skep.NewServiceInsightClient(r.conn.grpc).Convergence(ctx, request)
			if nodes := response.GetLoopbackNodes(); len(nodes) > 0 {
				return step{text: "closing the loopback ports on " + strings.Join(nodes, ", ")}, nil
			}
			return step{reached: true}, err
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
		r.kept = append(r.kept, r.conn.errorText(err))
	default:
		return err
	}
	return nil
}

func (r *stackRemoval) removeServices(ctx context.Context) error {
	services, err := stackServices(ctx, r.control, r.name)
	if err != nil || len(services) == 0 {
		return err
	}
	tasks, err := tasksOfServices(ctx, r.control, services...)
	if err != nil {
		return err
	}
	r.services = services
	keptData, err := r.keptDataLines(ctx, services, r.volumes)
	if err != nil {
		r.warn("the volumes that stay cannot be listed: " + r.conn.errorText(err))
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
	listed, err := r.control.ListSecrets(ctx, &api.ListSecretsRequest{Filters: &api.ListSecretsRequest_Filters{Labels: stackFilter(r.name)}})
	if err != nil {
		return err
	}
	return removeAll(r, "secret", listed.GetSecrets(), func(id string) error {
		_, err := r.control.RemoveSecret(ctx, &api.RemoveSecretRequest{SecretId: id})
		return err
	})
}

func (r *stackRemoval) removeConfigs(ctx context.Context) error {
	listed, err := r.control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{Labels: stackFilter(r.name)}})
	if err != nil {
		return err
	}
	return removeAll(r, "config", listed.GetConfigs(), func(id string) error {
		_, err := r.control.RemoveConfig(ctx, &api.RemoveConfigRequest{ConfigId: id})
		return err
	})
}

func (r *stackRemoval) removeNetworks(ctx context.Context) error {
	listed, err := r.control.ListNetworks(ctx, &api.ListNetworksRequest{Filters: &api.ListNetworksRequest_Filters{Labels: stackFilter(r.name)}})
	if err != nil {
		return err
	}
	return removeAll(r, "network", listed.GetNetworks(), func(id string) error {
		_, err := r.control.RemoveNetwork(ctx, &api.RemoveNetworkRequest{NetworkId: id})
		return err
	})
}

func (r *stackRemoval) removeHistory(ctx context.Context) error {
	history, err := r.conn.stackHistory()
	if err == nil {
		_, err = history.RemoveRevisions(ctx, &skep.RemoveStackRevisionsRequest{Stack: r.name})
	}
	if isUnimplemented(err) || status.Code(err) == codes.NotFound {
		return nil
	}
	return r.removed("history of stack", r.name, err)
}

func removeAll[T annotated[S], S annotatedSpec](r *stackRemoval, kind string, objects []T, remove func(id string) error) error {
	slices.SortFunc(objects, func(x, y T) int { return cmp.Compare(specName[T, S](x), specName[T, S](y)) })
	for _, o := range objects {
		if err := r.removed(kind, specName[T, S](o), remove(o.GetId())); err != nil {
			return err
		}
	}
	return nil
}
