package cli

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/internal/project/compose"
	"skep/model/swarmname"
)

// projectFlags select a Compose project, as the global flags of docker compose do.
type projectFlags struct {
	name                      string
	files, envFiles, profiles []string
}

// register adds the flags. A command in which Compose gives -f or -p another meaning must define that flag first.
func (f *projectFlags) register(c *cobra.Command) {
	set := c.Flags()
	ifFree := func(shorthand string) string {
		if set.ShorthandLookup(shorthand) != nil || unsupportedFlagAdvice(c, "-"+shorthand) != "" {
			return ""
		}
		return shorthand
	}
	set.StringArrayVarP(&f.files, "file", ifFree("f"), nil, "Compose `FILE`; later files override earlier ones")
	set.StringVarP(&f.name, "project-name", ifFree("p"), "", "`NAME` of the project and its stack")
	set.StringArrayVar(&f.envFiles, "env-file", nil, "Read variables from `FILE` instead of .env")
	set.StringSliceVar(&f.profiles, "profile", nil, "Include the services with the profile `NAME`")
}

// expandProjectFlags spells out -f and -p before the verb, where they always select the project.
func expandProjectFlags(root *cobra.Command, args []string) []string {
	long := map[string]string{"-f": "--file", "-p": "--project-name"}
	expanded := slices.Clone(args)
	i := 0
	for ; i < len(args) && strings.HasPrefix(args[i], "-"); i++ {
		flag := args[i]
		short := flag[:min(2, len(flag))]
		if name := long[short]; name != "" {
			expanded[i] = name
			if flag != short {
				expanded[i] += "=" + strings.TrimPrefix(flag[len(short):], "=")
			}
		}
		hasValue := strings.Contains(flag, "=") || short != "--" && flag != short
		if isSwitch := flag == "-n" || flag == "--no-resolve"; !hasValue && !isSwitch {
			i++
		}
	}
	c, _, _ := root.Find(expanded)
	switch {
	case c.Flags().Lookup("project-name") != nil:
		return expanded
	case c == root && i < len(args) && composeVerbAdvice(args[i]) != "":
		return args[i : i+1] // only the verb is refused; "down -v" must not print the version
	}
	return args
}

// applyTo makes flags read this project, with the profiles of the given services.
func (f *projectFlags) applyTo(flags *loadFlags, services []string) {
	flags.compose, flags.targets = true, services
	flags.files, flags.envFiles, flags.profiles = f.files, f.envFiles, f.profiles
}

func (f *projectFlags) options(services ...string) compose.Options {
	flags := loadFlags{ignoreUnsupported: true, keepHostSettings: true}
	f.applyTo(&flags, services)
	return flags.options([]string{f.name})
}

// stack returns the name of the project's stack. It does not need valid services, or any files if the name is given.
func (f *projectFlags) stack(ctx context.Context) (string, error) {
	if name := cmp.Or(f.name, compose.ProjectName(f.options())); name != "" {
		return name, nil
	}
	_, err := compose.Load(ctx, f.options())
	return "", errors.Join(err, errors.New("-p NAME selects a deployed project without its files"))
}

// projectServices returns the project's stack, and the deployed services with the given keys or container names.
// Without any, it returns all services.
func (a *app) projectServices(ctx context.Context, f projectFlags, keys ...string) (string, []*api.Service, error) {
	stack, err := f.stack(ctx)
	if err != nil {
		return "", nil, err
	}
	control, err := a.conn.control()
	if err != nil {
		return stack, nil, err
	}
	all, err := stackServices(ctx, control, stack)
	if err == nil && len(all) == 0 {
		err = exitf(ExitNotFound, "the project %q is not deployed; 'swarmctl up' deploys it", stack)
	}
	if err != nil || len(keys) == 0 {
		return stack, all, err
	}
	byName := map[string]*api.Service{}
	for _, s := range all {
		byName[serviceName(s)] = s
	}
	var found []*api.Service
	for _, key := range keys {
		s := cmp.Or(byName[swarmname.OfService(stack, key)], byName[key])
		if s == nil { // only a container_name needs the files
			if files, err := compose.Load(ctx, f.options(key)); err == nil {
				s = byName[files.Targets[0]]
			}
		}
		if s == nil {
			names := every(all, func(s *api.Service) string { return serviceKey(stack, serviceName(s)) })
			return stack, nil, exitf(ExitNotFound, "no service %.80q is deployed in %s, which has %s", key, stack, names)
		}
		found = append(found, s)
	}
	return stack, found, nil
}

// servicesInNamedFiles returns those of the deployed services that the files of -f or COMPOSE_FILE define, whatever their
// profiles. If no file is named, it returns all.
func (f *projectFlags) servicesInNamedFiles(ctx context.Context, stack string, deployed []*api.Service) ([]*api.Service, error) {
	defined, named, err := compose.ServicesInNamedFiles(ctx, f.options())
	if err != nil {
		return nil, errors.Join(err, errors.New("-p NAME without -f selects the whole project, and needs no files"))
	}
	if !named {
		return deployed, nil
	}
	found := slices.DeleteFunc(slices.Clone(deployed), func(s *api.Service) bool { return !slices.Contains(defined, serviceName(s)) })
	if len(found) == 0 {
		return nil, exitf(ExitNotFound, "no service of these files is deployed in %s; 'swarmctl up' with the same files deploys them", stack)
	}
	return found, nil
}

// serviceKey returns the name that the project commands use for a service.
func serviceKey(stack, name string) string { return strings.TrimPrefix(name, stack+"_") }

// isProjectHere reports whether the project commands act on a stack without any flags.
func isProjectHere(stack string) bool {
	return compose.ProjectName(compose.Options{Env: os.Environ()}) == stack
}
