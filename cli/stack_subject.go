package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/project/compose"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// nameSubject says which stack of which swarm a command acts on, and which files it has read. The connection must
// have been dialled.
func (a *app) nameSubject(stack string, files ...string) {
	text := "Stack " + stack + " on the swarm"
	if a.conn.target.context != "" {
		text += " " + a.conn.target.context
	}
	if a.conn.path != "" {
		text += " at " + a.conn.path
	}
	if len(files) > 0 {
		text += ", from " + strings.Join(files, ", ")
	}
	fmt.Fprintln(a.Err, escape.Line(text))
}

// deployedAsProject reports whether the stack that the options would name as a project was deployed with --compose.
func (a *app) deployedAsProject(ctx context.Context, options compose.Options) bool {
	name := options.Name
	if name == "" {
		name = compose.ProjectName(options)
	}
	if name == "" {
		return false
	}
	control, err := a.conn.control()
	if err != nil {
		return false
	}
	services, _ := stackServices(ctx, control, name) // the caller has an error of its own to report
	return slices.ContainsFunc(services, func(s *api.Service) bool { return state.FromCompose(s.Spec) })
}
