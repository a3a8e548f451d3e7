package stackcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/cli/command"
	"skep/internal/project/compose"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// nameSubject says which stack of which swarm a command acts on, and which files it has read. The connection must
// have been dialled.
func nameSubject(a *command.App, stack string, files ...string) {
	text := "Stack " + stack + " on the swarm"
	if a.Conn.Target.Context != "" {
		text += " " + a.Conn.Target.Context
	}
	if a.Conn.Path != "" {
		text += " at " + a.Conn.Path
	}
	if len(files) > 0 {
		text += ", from " + strings.Join(files, ", ")
	}
	fmt.Fprintln(a.Err, escape.Line(text))
}

// deployedAsProject reports whether the stack that the options would name as a project was deployed with --compose.
func deployedAsProject(ctx context.Context, a *command.App, options compose.Options) bool {
	name := options.Name
	if name == "" {
		name = compose.ProjectName(options)
	}
	if name == "" {
		return false
	}
	control, err := a.Conn.Control()
	if err != nil {
		return false
	}
	services, _ := command.StackServices(ctx, control, name) // the caller has an error of its own to report
	return slices.ContainsFunc(services, func(s *api.Service) bool { return state.IsProject(s.Spec) })
}
