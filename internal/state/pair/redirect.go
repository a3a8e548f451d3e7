package pair

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
)

// noSocket is a path that cannot exist, so an engine rejects a task that mounts it.
const noSocket = "/dev/null/this-node-serves-no-read-socket"

// Redirect replaces bind mounts of an engine's socket with one of swarmd's Docker API sockets. The
// zero value redirects only the tasks that must get the read socket, so that they fail.
type Redirect struct {
	// From is the engine's socket. Docker's default paths are redirected too.
	From string
	// To is swarmd's socket.
	To string
	// SocketID identifies the file at To. A bind mount refers to the file rather than
	// its path, so it stops working when the socket is recreated.
	SocketID string
	// ReadTo and ReadSocketID are the same for the socket that has the read role.
	ReadTo, ReadSocketID string
}

// ServesReadSocket reports whether tasks on n can mount the socket that has the read role.
func ServesReadSocket(n *api.Node) bool { return labels(n)[state.PairReadSocketLabel] != "" }

// Socket is a socket file.
type Socket struct{ Path, ID string }

// SocketFor returns the socket that t gets, or the zero value if t runs unchanged.
func (r Redirect) SocketFor(t *api.Task) Socket {
	if !slices.ContainsFunc(t.GetSpec().GetContainer().GetMounts(), r.matches) {
		return Socket{}
	}
	// A leader that predates the label stores it on the service without deriving the container's.
	_, labelled := t.GetServiceAnnotations().GetLabels()[state.DockerAPILabel]
	if labelled || state.UsesReadSocket(t.GetSpec()) {
		return Socket{cmp.Or(r.ReadTo, noSocket), r.ReadSocketID}
	}
	return Socket{r.To, r.SocketID}
}

// Affects reports whether t mounts one of the sockets.
func (r Redirect) Affects(t *api.Task) bool {
	return r.SocketFor(t).Path != ""
}

func (r Redirect) matches(m *api.Mount) bool {
	return m.GetType() == api.Mount_BIND && r.Covers(m.GetSource())
}

// Covers reports whether a host path is one of the sockets.
func (r Redirect) Covers(source string) bool {
	return slices.Contains([]string{"/run/docker.sock", inRun(r.From), inRun(r.To)}, inRun(path.Clean(source)))
}

// inRun resolves the link from /var/run to /run.
func inRun(file string) string {
	if strings.HasPrefix(file, "/var/run/") {
		return strings.TrimPrefix(file, "/var")
	}
	return file
}

// Apply returns t as the engine should run it.
func (r Redirect) Apply(t *api.Task) *api.Task {
	source := r.SocketFor(t).Path
	if source == "" {
		return t
	}
	t = proto.CloneOf(t)
	for _, m := range t.GetSpec().GetContainer().GetMounts() {
		if r.matches(m) {
			m.Source = source
			if m.BindOptions != nil {
				// While swarmd is stopped, the engine would put a directory in the socket's place.
				m.BindOptions.Createmountpoint = false
			}
		}
	}
	return t
}
