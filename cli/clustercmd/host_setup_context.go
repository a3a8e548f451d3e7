package clustercmd

import (
	"slices"

	"skep/cli/command"
)

// joinContext adds a new manager to the context that the command uses, so that later commands work without the others.
func (s *hostSetup) joinContext() error {
	name, server := s.Conn.Target.Context, s.server.String()
	if name == "" {
		return nil
	}
	return command.EditContexts(func(f *command.ContextFile) error {
		for i, c := range f.Contexts {
			if c.Name == name && !slices.Contains(c.Servers, server) {
				s.announce("Add " + server + " to the context " + name)
				f.Contexts[i].Servers = append(c.Servers, server)
			}
		}
		return nil
	})
}

// leaveOtherContexts removes a host that is in no swarm from the contexts that have other servers too. Otherwise their
// commands could reach the host's next swarm.
func (s *hostSetup) leaveOtherContexts(except string) error {
	server := s.server.String()
	outdated := func(c command.StoredContext) bool {
		return c.Name != except && len(c.Servers) > 1 && slices.Contains(c.Servers, server)
	}
	if f, err := command.LoadContexts(); err != nil || !slices.ContainsFunc(f.Contexts, outdated) {
		return err
	}
	return command.EditContexts(func(f *command.ContextFile) error {
		for i, c := range f.Contexts {
			if outdated(c) {
				s.announce("Remove " + server + " from the context " + c.Name)
				f.Contexts[i].Servers = slices.DeleteFunc(c.Servers, func(other string) bool { return other == server })
			}
		}
		return nil
	})
}
