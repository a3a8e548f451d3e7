package stackcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/project/compose"
	"skep/model/swarmname"
)

// ProjectFlags select a Compose project, as the global flags of docker compose do.
type ProjectFlags struct {
	Name                      string
	Files, EnvFiles, Profiles []string
}

// register adds the flags. A command in which Compose gives -f or -p another meaning must define that flag first.
func (f *ProjectFlags) register(c *cobra.Command) {
	set := c.Flags()
	ifFree := func(shorthand string) string {
		if set.ShorthandLookup(shorthand) != nil || command.UnsupportedFlagAdvice(c, "-"+shorthand) != "" {
			return ""
		}
		return shorthand
	}
	set.StringArrayVarP(&f.Files, "file", ifFree("f"), nil, "Compose `FILE`; later files override earlier ones")
	set.StringVarP(&f.Name, "project-name", ifFree("p"), "", "`NAME` of the project and its stack")
	set.StringArrayVar(&f.EnvFiles, "env-file", nil, "Read variables from `FILE` instead of .env")
	set.StringSliceVar(&f.Profiles, "profile", nil, "Include the services with the profile `NAME`")
}

// ExpandProjectFlags spells out -f and -p before the verb, where they always select the project.
func ExpandProjectFlags(root *cobra.Command, args []string) []string {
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
		isSwitch := flag == "-n" || flag == "--no-resolve"
		if !hasValue && !isSwitch {
			i++
		}
	}
	c, _, _ := root.Find(expanded)
	switch {
	case c.Flags().Lookup("project-name") != nil:
		return expanded
	case c == root && i < len(args) && command.ComposeVerbAdvice(args[i]) != "":
		return args[i : i+1] // only the verb is refused; "down -v" must not print the version
	}
	return args
}

// applyTo makes flags read this project, with the profiles of the given services.
func (f *ProjectFlags) applyTo(flags *loadFlags, services []string) {
	flags.compose, flags.targets = true, services
	flags.files, flags.envFiles, flags.profiles = f.Files, f.EnvFiles, f.Profiles
}

// Options returns the options that load the project, or only the given services.
func (f *ProjectFlags) Options(services ...string) compose.Options {
	flags := loadFlags{ignoreUnsupported: true, keepHostSettings: true}
	f.applyTo(&flags, services)
	return flags.options([]string{f.Name})
}

// stack returns the name of the project's stack. It does not need valid services, or any files if the name is given.
func (f *ProjectFlags) stack(ctx context.Context) (string, error) {
	if name := cmp.Or(f.Name, compose.ProjectName(f.Options())); name != "" {
		return name, nil
	}
	_, err := compose.Load(ctx, f.Options())
	return "", errors.Join(err, errors.New("-p NAME selects a deployed project without its files"))
}

// ProjectServices returns the project's stack, and the deployed services with the given keys or container names.
// Without any, it returns all services.
func ProjectServices(ctx context.Context, a *command.App, f ProjectFlags, keys ...string) (string, []*api.Service, error) {
	stack, err := f.stack(ctx)
	if err != nil {
		return "", nil, err
	}
	control, err := a.Conn.Control()
	if err != nil {
		return stack, nil, err
	}
	all, err := command.StackServices(ctx, control, stack)
	if err == nil && len(all) == 0 {
		err = command.Exitf(command.ExitNotFound, "the project %q is not deployed; 'swarmctl up' deploys it", stack)
	}
	if err != nil || len(keys) == 0 {
		return stack, all, err
	}
	byName := map[string]*api.Service{}
	for _, s := range all {
		byName[command.ServiceName(s)] = s
	}
	var found []*api.Service
	for _, key := range keys {
		s := cmp.Or(byName[swarmname.OfService(stack, key)], byName[key])
		if s == nil { // only a container_name needs the files
			if files, err := compose.Load(ctx, f.Options(key)); err == nil {
				s = byName[files.Targets[0]]
			}
		}
		if s == nil {
			names := output.JoinAll(all, func(s *api.Service) string { return ServiceKey(stack, command.ServiceName(s)) })
			return stack, nil, command.Exitf(command.ExitNotFound, "no service %.80q is deployed in %s, which has %s", key, stack, names)
		}
		found = append(found, s)
	}
	return stack, found, nil
}

// servicesInNamedFiles returns those of the deployed services that the files of -f or COMPOSE_FILE define, whatever their
// profiles. If no file is named, it returns all.
func (f *ProjectFlags) servicesInNamedFiles(ctx context.Context, stack string, deployed []*api.Service) ([]*api.Service, error) {
	defined, named, err := compose.ServicesInNamedFiles(ctx, f.Options())
	if err != nil {
		return nil, errors.Join(err, errors.New("-p NAME without -f selects the whole project, and needs no files"))
	}
	if !named {
		return deployed, nil
	}
	found := slices.DeleteFunc(slices.Clone(deployed), func(s *api.Service) bool { return !slices.Contains(defined, command.ServiceName(s)) })
	if len(found) == 0 {
		return nil, command.Exitf(command.ExitNotFound, "no service of these files is deployed in %s; 'swarmctl up' with the same files deploys them", stack)
	}
	return found, nil
}

// ServiceKey returns the name that the project commands use for a service.
func ServiceKey(stack, name string) string { return strings.TrimPrefix(name, stack+"_") }
