package command

import (
	"cmp"
	"os"
	"strings"

	"skep/internal/access/remote"
)

// TargetFlags are the global flags that select a server.
type TargetFlags struct {
	Socket, Context string
	Servers         []string
}

// Target is the swarm that a command talks to.
type Target struct {
	Servers  []remote.Server // tried in order
	certPath string
	// Context is empty unless the servers come from one.
	Context string
	// Implicit is set if neither a flag nor a variable has named the swarm.
	Implicit bool
}

// Resolve returns the target of the first setting that is present: flags, then the environment, the
// current context and the default sockets.
func (f TargetFlags) Resolve(getenv func(string) string, load func() (*ContextFile, error)) (Target, error) {
	certPath, name := getenv("SWARM_CERT_PATH"), f.Context
	switch {
	case f.Socket != "":
		return localTarget(f.Socket)
	case len(f.Servers) > 0:
		return ParseTarget(f.Servers, certPath)
	case name != "":
	case getenv("SWARM_SOCKET") != "":
		return localTarget(getenv("SWARM_SOCKET"))
	case getenv("SWARM_HOST") != "":
		return ParseTarget(strings.Split(getenv("SWARM_HOST"), ","), certPath)
	default:
		name = getenv("SWARM_CONTEXT")
	}
	if name == DefaultContext {
		return localTarget("")
	}
	file, err := load()
	if err != nil {
		return Target{}, err
	}
	implicit := name == ""
	if name = cmp.Or(name, file.Current); name == "" {
		t, err := localTarget("")
		t.Implicit = true
		return t, err
	}
	stored, err := file.Find(name)
	if err != nil {
		return Target{}, err
	}
	t, err := ParseTarget(stored.Servers, cmp.Or(stored.CertPath, certPath))
	t.Context, t.Implicit = name, implicit
	return t, err
}

// localTarget returns the given control socket or, for "", the default one.
func localTarget(socket string) (Target, error) {
	path, err := findSocket(socket, "", os.Stat)
	return Target{Servers: []remote.Server{remote.Socket(path)}}, err
}

// ParseTarget parses the URLs of servers. It checks the certificate in certPath if a server needs one.
func ParseTarget(urls []string, certPath string) (Target, error) {
	t := Target{certPath: certPath}
	if len(urls) == 0 {
		return t, Exitf(ExitError, "the context has no server: give it one with --server")
	}
	for _, text := range urls {
		server, err := remote.Parse(strings.TrimSpace(text))
		if err == nil && server.NeedsCertificate() {
			_, err = remote.LoadCertificate(certPath)
		}
		if err != nil {
			return t, err
		}
		t.Servers = append(t.Servers, server)
	}
	return t, nil
}
