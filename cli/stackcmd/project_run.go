package stackcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/servicecmd"
	"skep/internal/health/status"
	"skep/internal/images/imagechoice"
	"skep/internal/project/compose"
	"skep/internal/stack/deploy"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/state"
)

// NewRunCommand returns "swarmctl run", which acts on a Compose project.
func NewRunCommand(a *command.App) *cobra.Command {
	var flags commandFlags
	var up upFlags
	var entrypoint string
	c := &cobra.Command{
		Use: "run [flags] SERVICE [COMMAND] [ARG…]", Short: "Run a one-off task of a service", Args: command.Arguments(1, -1),
		Long: `Run one task from the deployed spec of a service, and remove it. A service of a
profile is deployed first, with no replicas. The exit status is the task's, or
125 if that is unknown.`,
		Example: "  swarmctl run web ./manage.py migrate\n  swarmctl run --entrypoint sh web",
	}
	set := c.Flags()
	set.Bool("rm", false, "No effect: the task is always removed")
	set.StringVar(&entrypoint, "entrypoint", "", "Replace the entrypoint with the command line `CMD`")
	set.BoolVar(&up.load.noDeps, "no-deps", false, "Do not start stopped dependencies")
	set.BoolVar(&up.images.Build, "build", false, "For a service of a profile: as in up")
	set.BoolVar(&up.load.ignoreUnsupported, "ignore-unsupported", false, "For a service of a profile: as in up")
	set.StringArrayVar(&up.load.acceptedLosses, "accept-loss", nil, "For a service of a profile: accept the loss `NAME`")
	flags.register(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		request := &skep.CreateHeldJobRequest{Argv: commandAfterService(args), User: flags.user, Workdir: flags.workdir, Streams: flags.streams(a.Console)}
		if request.Env, err = flags.variables(); err != nil {
			return command.UsageError(c, err)
		}
		if set.Changed("entrypoint") {
			if err := servicecmd.SetEntrypoint(request, entrypoint); err != nil {
				return command.UsageError(c, err)
			}
		}
		if request.Streams.Terminal != nil {
			request.Env = slices.Insert(request.Env, 0, "TERM="+cmp.Or(os.Getenv("TERM"), "xterm"))
		}
		up.project = flags.project
		if err := prepareRun(printingTo(a, a.Err), c, up, args[0]); err != nil {
			return servicecmd.CommandResult(c.Context(), a, 0, err)
		}
		_, services, err := ProjectServices(c.Context(), a, flags.project, args[0])
		if err != nil {
			return servicecmd.CommandResult(c.Context(), a, 0, err)
		}
		code, err := servicecmd.RunOneOff(c.Context(), a, services[0].Id, request)
		return servicecmd.CommandResult(c.Context(), a, code, err)
	}
	return c
}

// printingTo returns an App that leaves the standard input and output to a task.
func printingTo(a *command.App, w io.Writer) *command.App {
	streams := output.Streams{In: strings.NewReader(""), Out: w, Err: w}
	return &command.App{Console: &output.Console{Streams: streams, Format: "table"}, Conn: a.Conn, Poller: a.Poller}
}

// prepareRun does what the project's files ask for before a one-off task. A deployed service can run without them.
func prepareRun(a *command.App, c *cobra.Command, up upFlags, key string) error {
	ctx := c.Context()
	files, err := compose.Load(ctx, up.project.Options(key))
	if err != nil {
		if _, _, missing := ProjectServices(ctx, a, up.project, key); missing != nil || up.images.Build {
			return err
		}
		a.Warn("the deployed spec is used without the project's files: " + err.Error())
		return nil
	}
	_, services, err := ProjectServices(ctx, a, up.project)
	if err != nil && command.ExitStatus(err) != command.ExitNotFound {
		return err
	}
	name, deployed := files.Targets[0], map[string]*api.ServiceSpec{}
	for _, s := range services {
		deployed[command.ServiceName(s)] = s.Spec
	}
	plain := up.project.Options()
	plain.Profiles = nil
	usual, err := compose.Load(ctx, plain)
	inProfile := err != nil || slices.Contains(usual.Inactive, name) // without profiles, it may have no service
	idle := deployed[name] == nil || status.ScaledToZero(deployed[name])
	switch {
	case inProfile && idle:
		if err := newDeployer(a).deployIdle(ctx, up, key); err != nil {
			return err
		}
	case up.images.Build:
		return fmt.Errorf("run uses the deployed image; 'swarmctl up --build %s' replaces it", key)
	case deployed[name] == nil:
		return fmt.Errorf("service %s is not deployed; 'swarmctl up %[1]s' deploys it", key)
	default:
		warnIfFilesDiffer(ctx, a, up, key, deployed[name])
		if isBuilt(files, deployed[name]) {
			a.Note("run uses the deployed image; if the code has changed, first run 'swarmctl up --build " + key + "' with the same -p and -f, " +
				"or make a migration that it needs a service in depends_on")
		}
	}
	if up.load.noDeps {
		return nil
	}
	return startDependencies(a, c, files, deployed)
}

// isBuilt reports whether the image of a deployed service comes from the project's code.
func isBuilt(files *compose.Stack, deployed *api.ServiceSpec) bool {
	return slices.ContainsFunc(files.Services, func(s compose.Service) bool {
		return s.Buildable && imagechoice.SameImageInFiles(deployed, s.Spec)
	})
}

// deployIdle deploys one service with no replicas, unless that would change nothing.
func (d *deployer) deployIdle(ctx context.Context, flags upFlags, key string) error {
	flags.load.noDeps = true
	project, err := d.loadProject(ctx, flags, []string{key})
	if err != nil {
		return err
	}
	if err := refuseWrongSwarm(ctx, d.App, project); err != nil {
		return err
	}
	if err := refuseWrongFolder(ctx, d.App, project); err != nil {
		return err
	}
	selection, err := d.selectServices(ctx, project, deployclient.Scope{})
	if err != nil {
		return err
	}
	idle, err := selection.Idle()
	if err != nil {
		return err
	}
	resolved, err := d.steps.Images(ctx, idle, deployclient.ToDeploy, flags.images)
	if err != nil {
		return explainLosses(d.App, err)
	}
	planned, err := d.steps.Plan(ctx, resolved)
	if err != nil {
		return err
	}
	if err := d.review(planned); err != nil {
		return err
	}
	if !slices.ContainsFunc(planned.Plan.Changes, deploy.Changes) {
		return nil
	}
	for _, other := range d.StoredDeploys(ctx, project.Name) {
		if other.Phase != skep.StackDeploy_ENDED { // a new deploy would supersede it
			return fmt.Errorf("a deploy is running; try again after 'swarmctl stack wait %s'", project.Name)
		}
	}
	running := everydayWait()
	running.began = time.Now()
	running.message = "for 'swarmctl run " + key + "'"
	running.idle = true
	return d.deploy(ctx, planned, running)
}

// compareWithFiles returns the plan that would give a deployed service the spec of its files, with the image that it has.
func (d *deployer) compareWithFiles(ctx context.Context, files ProjectFlags, key string, deployed *api.ServiceSpec) (*skep.StackPlan, error) {
	load := loadFlags{noDeps: true, ignoreUnsupported: true, keepHostSettings: state.HasPrivilegedSettings(deployed.GetTask())}
	project, err := d.loadProject(ctx, upFlags{project: files, load: load}, []string{key})
	if err != nil {
		return nil, err
	}
	selection, err := d.selectServices(ctx, project, deployclient.Scope{PreserveScale: true})
	if err != nil {
		return nil, err
	}
	resolved, err := d.steps.Images(ctx, selection, deployclient.ToCompare, deployclient.ImageOptions{Mode: imagechoice.PullNever})
	if err != nil {
		return nil, err
	}
	return d.steps.PlanRequest(ctx, resolved.Request())
}

func warnIfFilesDiffer(ctx context.Context, a *command.App, up upFlags, key string, deployed *api.ServiceSpec) {
	plan, err := newDeployer(printingTo(a, io.Discard)).compareWithFiles(ctx, up.project, key, deployed)
	if err != nil {
		a.Warn("the deployed spec was not compared with the files; 'swarmctl plan " + key + "' says why")
		return
	}
	for _, change := range plan.Changes {
		fields := slices.DeleteFunc(change.Fields, func(f *skep.FieldChange) bool {
			return f.Path == deploy.CredentialsPath || strings.HasSuffix(f.Path, state.StackStoppedLabel)
		})
		if change.Kind == "service" && change.Name == deployed.Annotations.Name && len(fields) > 0 {
			a.Warn(fmt.Sprintf("run uses the deployed spec, but the files differ in %s; 'swarmctl up %s' deploys them",
				output.FirstFew(fields, (*skep.FieldChange).GetPath), key))
		}
	}
}

// startDependencies starts the stopped services on which the target of files depends.
func startDependencies(a *command.App, c *cobra.Command, files *compose.Stack, deployed map[string]*api.ServiceSpec) error {
	start := &skep.ServicesOperation{Operation: skep.StackDeploy_START}
	for _, name := range deployclient.TargetsWithDependencies(files) {
		if name == files.Targets[0] || slices.Contains(files.Inactive, name) {
			continue
		}
		if deployed[name] == nil {
			return fmt.Errorf("the dependency %s is not deployed; run 'swarmctl up %[1]s', or add --no-deps", ServiceKey(files.Name, name))
		}
		if state.StackStopped(deployed[name]) {
			start.Services = append(start.Services, name)
		}
	}
	if len(start.Services) == 0 {
		return nil
	}
	return operate(a, c, &skep.OperateStackRequest{Stack: files.Name, Selected: start}, nil, everydayWait())
}
