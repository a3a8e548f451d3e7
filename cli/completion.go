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
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/sys/escape"
)

const completionTimeout = 2 * time.Second

// addCompletion makes c and its subcommands complete the arguments and flags that their help calls SERVICE, NODE and
// so on. Cobra keeps the functions for the life of the process, so only a request for completions calls this.
func (a *app) addCompletion(c *cobra.Command) {
	kinds := []string{"SERVICE", "JOB", "STACK", "NODE", "VOLUME", "CONTEXT"}
	words := strings.FieldsFunc(c.Use, func(r rune) bool { return !unicode.IsUpper(r) })
	if i := slices.IndexFunc(words, func(word string) bool { return slices.Contains(kinds, word) }); i >= 0 {
		repeats := strings.Contains(strings.ReplaceAll(c.Use, "=N", ""), words[i]+"…")
		c.ValidArgsFunction = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 && !repeats {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return a.completer(words[i])(c, args, prefix)
		}
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		kind, _ := pflag.UnquoteUsage(f)
		if named, ok := map[string]string{"context": "CONTEXT", "project-name": "STACK"}[f.Name]; ok {
			kind = named
		}
		if slices.Contains(kinds, kind) {
			_ = c.RegisterFlagCompletionFunc(f.Name, a.completer(kind)) // the flag exists
		}
	})
	for _, sub := range c.Commands() {
		a.addCompletion(sub)
	}
}

func (a *app) completer(kind string) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
		defer cancel()
		a.conn.command, a.conn.notices, a.conn.unattended = ctx, io.Discard, true
		names := slices.DeleteFunc(a.namesOfKind(ctx, c, kind), func(name string) bool {
			plain := name != "" && escape.Argument(name) == name // the shell evaluates completions
			return !plain || !strings.HasPrefix(name, prefix) || slices.Contains(args, name)
		})
		slices.Sort(names)
		return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
	}
}

// namesOfKind ignores errors, because a completion has no way to show them.
func (a *app) namesOfKind(ctx context.Context, c *cobra.Command, kind string) (names []string) {
	if kind == "CONTEXT" {
		if file, err := loadContexts(); err == nil {
			for _, stored := range file.Contexts {
				names = append(names, stored.Name)
			}
		}
		return append(names, defaultContext)
	}
	if kind == "SERVICE" && c.Flags().Lookup("project-name") != nil {
		return a.projectKeys(ctx, c.Flags())
	}
	control, err := a.conn.control()
	if err != nil {
		return nil
	}
	services := serviceFinder(control)
	switch kind {
	case "NODE":
		return nodeFinder(control).allNames(ctx)
	case "VOLUME":
		local, _ := skep.NewVolumeClaimsClient(a.conn.grpc).ListClaims(ctx, &skep.ListClaimsRequest{})
		for _, claim := range local.GetClaims() {
			names = append(names, claim.Volume)
		}
		return append(names, a.volumeFinder(control).allNames(ctx)...)
	case "JOB":
		services = jobFinder(control)
	case "STACK":
		services.name = claims.StackOf
	}
	return services.allNames(ctx)
}

func (f finder[T]) allNames(ctx context.Context) (names []string) {
	items, _ := f.list(ctx, query{})
	for _, item := range items {
		names = append(names, f.name(item))
	}
	return names
}

// projectKeys returns the services in the project's files or, without valid files, the deployed ones.
func (a *app) projectKeys(ctx context.Context, set *pflag.FlagSet) (keys []string) {
	project := projectFlags{profiles: []string{"*"}}
	project.name, _ = set.GetString("project-name")
	project.files, _ = set.GetStringArray("file")
	project.envFiles, _ = set.GetStringArray("env-file")
	project.files = project.files[:len(project.files)/2] // cobra parses the flags twice
	if files, err := compose.Load(ctx, project.options()); err == nil {
		for _, s := range files.Services {
			keys = append(keys, serviceKey(files.Name, s.Spec.Annotations.Name))
		}
		return keys
	}
	stack, services, _ := a.projectServices(ctx, project)
	for _, s := range services {
		keys = append(keys, serviceKey(stack, serviceName(s)))
	}
	return keys
}
