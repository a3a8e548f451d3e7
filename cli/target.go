package cli

import (
	"cmp"
	"os"
	"strings"

	"skep/internal/access/remote"
)

// targetFlags are the global flags that select a server.
type targetFlags struct {
	socket, context string
	servers         []string
}

// target is the swarm that a command talks to.
type target struct {
	servers  []remote.Server // tried in order
	certPath string
	// context is empty unless the servers come from one.
	context string
	// implicit is set if neither a flag nor a variable has named the swarm.
	implicit bool
}

// resolve returns the target of the first setting that is present: flags, then the environment, the
// current context and the default sockets.
func (f targetFlags) resolve(getenv func(string) string, load func() (*contextFile, error)) (target, error) {
	certPath, name := getenv("SWARM_CERT_PATH"), f.context
	switch {
	case f.socket != "":
		return localTarget(f.socket)
	case len(f.servers) > 0:
		return parseTarget(f.servers, certPath)
	case name != "":
	case getenv("SWARM_SOCKET") != "":
		return localTarget(getenv("SWARM_SOCKET"))
	case getenv("SWARM_HOST") != "":
		return parseTarget(strings.Split(getenv("SWARM_HOST"), ","), certPath)
	default:
		name = getenv("SWARM_CONTEXT")
	}
	if name == defaultContext {
		return localTarget("")
	}
	file, err := load()
	if err != nil {
		return target{}, err
	}
	implicit := name == ""
	if name = cmp.Or(name, file.Current); name == "" {
		t, err := localTarget("")
		t.implicit = true
		return t, err
	}
	stored, err := file.find(name)
	if err != nil {
		return target{}, err
	}
	t, err := parseTarget(stored.Servers, cmp.Or(stored.CertPath, certPath))
	t.context, t.implicit = name, implicit
	return t, err
}

// localTarget returns the given control socket or, for "", the default one.
func localTarget(socket string) (target, error) {
	path, err := findSocket(socket, "", os.Stat)
	return target{servers: []remote.Server{remote.Socket(path)}}, err
}

func parseTarget(urls []string, certPath string) (target, error) {
	t := target{certPath: certPath}
	if len(urls) == 0 {
		return t, exitf(ExitError, "the context has no server: give it one with --server")
	}
	for _, text := range urls {
		server, err := remote.Parse(strings.TrimSpace(text))
		if err == nil && server.NeedsCertificate() {
			_, err = remote.LoadCertificate(certPath)
		}
		if err != nil {
			return t, err
		}
		t.servers = append(t.servers, server)
	}
	return t, nil
}
