package pair

import (
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// Redirect replaces bind mounts of an engine's socket with swarmd's Docker API socket.
// The zero value redirects nothing.
type Redirect struct {
	// From is the engine's socket. Docker's default paths are redirected too.
	From string
	// To is swarmd's socket.
	To string
	// SocketID identifies the file at To. A bind mount refers to the file rather than
	// its path, so it stops working when the socket is recreated.
	SocketID string
}

// Affects reports whether t mounts one of the sockets.
func (r Redirect) Affects(t *api.Task) bool {
	return r.To != "" && slices.ContainsFunc(t.GetSpec().GetContainer().GetMounts(), r.matches)
}

func (r Redirect) matches(m *api.Mount) bool {
	return m.GetType() == api.Mount_BIND && r.Covers(m.GetSource())
}

// Covers reports whether a host path is one of the sockets.
func (r Redirect) Covers(source string) bool {
	return slices.Contains([]string{"/var/run/docker.sock", "/run/docker.sock", r.From, r.To}, path.Clean(source))
}

// Apply returns t as the engine should run it.
func (r Redirect) Apply(t *api.Task) *api.Task {
	if !r.Affects(t) {
		return t
	}
	t = proto.CloneOf(t)
	for _, m := range t.GetSpec().GetContainer().GetMounts() {
		if r.matches(m) {
			m.Source = r.To
			if m.BindOptions != nil {
				// While swarmd is stopped, the engine would put a directory in the socket's place.
				m.BindOptions.Createmountpoint = false
			}
		}
	}
	return t
}
