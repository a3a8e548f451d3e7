package cli

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/servicecmd"
	"skep/cli/stackcmd"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/sys/escape"
)

const completionTimeout = 2 * time.Second

// addCompletion makes c and its subcommands complete the arguments and flags that their help calls SERVICE, NODE and
// so on. Cobra keeps the functions for the life of the process, so only a request for completions calls this.
func addCompletion(a *command.App, c *cobra.Command) {
	kinds := []string{"SERVICE", "JOB", "STACK", "NODE", "VOLUME", "CONTEXT"}
	words := strings.FieldsFunc(c.Use, func(r rune) bool { return !unicode.IsUpper(r) })
	if i := slices.IndexFunc(words, func(word string) bool { return slices.Contains(kinds, word) }); i >= 0 {
		repeats := strings.Contains(strings.ReplaceAll(c.Use, "=N", ""), words[i]+"…")
		c.ValidArgsFunction = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 && !repeats {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return completer(a, words[i])(c, args, prefix)
		}
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		kind, _ := pflag.UnquoteUsage(f)
		if named, ok := map[string]string{"context": "CONTEXT", "project-name": "STACK"}[f.Name]; ok {
			kind = named
		}
		if slices.Contains(kinds, kind) {
			_ = c.RegisterFlagCompletionFunc(f.Name, completer(a, kind)) // the flag exists
		}
	})
	for _, sub := range c.Commands() {
		addCompletion(a, sub)
	}
}

func completer(a *command.App, kind string) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
		defer cancel()
		a.Conn.DialContext, a.Conn.Notices, a.Conn.Unattended = ctx, io.Discard, true
		names := slices.DeleteFunc(namesOfKind(ctx, a, c, kind), func(name string) bool {
			plain := name != "" && escape.Argument(name) == name // the shell evaluates completions
			return !plain || !strings.HasPrefix(name, prefix) || slices.Contains(args, name)
		})
		slices.Sort(names)
		return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
	}
}

// namesOfKind ignores errors, because a completion has no way to show them.
func namesOfKind(ctx context.Context, a *command.App, c *cobra.Command, kind string) (names []string) {
	if kind == "CONTEXT" {
		if file, err := command.LoadContexts(); err == nil {
			for _, stored := range file.Contexts {
				names = append(names, stored.Name)
			}
		}
		return append(names, command.DefaultContext)
	}
	if kind == "SERVICE" && c.Flags().Lookup("project-name") != nil {
		return projectKeys(ctx, a, c.Flags())
	}
	control, err := a.Conn.Control()
	if err != nil {
		return nil
	}
	services := command.ServiceFinder(control)
	switch kind {
	case "NODE":
		return command.NodeFinder(control).AllNames(ctx)
	case "VOLUME":
		local, _ := skep.NewVolumeClaimsClient(a.Conn.GRPC).ListClaims(ctx, &skep.ListClaimsRequest{})
		for _, claim := range local.GetClaims() {
			names = append(names, claim.Volume)
		}
		return append(names, datacmd.VolumeFinder(a, control).AllNames(ctx)...)
	case "JOB":
		services = servicecmd.JobFinder(control)
	case "STACK":
		services.Name = claims.StackOf
	}
	return services.AllNames(ctx)
}

// projectKeys returns the services in the project's files or, without valid files, the deployed ones.
func projectKeys(ctx context.Context, a *command.App, set *pflag.FlagSet) (keys []string) {
	project := stackcmd.ProjectFlags{Profiles: []string{"*"}}
	project.Name, _ = set.GetString("project-name")
	project.Files, _ = set.GetStringArray("file")
	project.EnvFiles, _ = set.GetStringArray("env-file")
	project.Files = project.Files[:len(project.Files)/2] // cobra parses the flags twice
	// The time limit is for a swarm that does not answer. A busy machine may need longer for the files.
	if files, err := compose.Load(context.WithoutCancel(ctx), project.Options()); err == nil {
		for _, s := range files.Services {
			keys = append(keys, stackcmd.ServiceKey(files.Name, s.Spec.Annotations.Name))
		}
		return keys
	}
	stack, services, _ := stackcmd.ProjectServices(ctx, a, project)
	for _, s := range services {
		keys = append(keys, stackcmd.ServiceKey(stack, command.ServiceName(s)))
	}
	return keys
}
