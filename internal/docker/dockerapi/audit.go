package dockerapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"skep/internal/access/rights"
	"skep/internal/service/describe"
)

var (
	// routineRequests only show the state of an engine, or accompany a request that is recorded. All others
	// are recorded, so a route that a later engine adds is never overlooked.
	routineRequests = regexp.MustCompile(`^((GET|HEAD) /(_ping|version|info|events|system/df` +
		`|containers/json|containers/[^/]+/(json|logs|stats|top|changes)|exec/[^/]+/json` +
		`|images/(json|search|.+/json|.+/history)|distribution/.+/json` +
		`|(networks|volumes)(/[^/]*)?|plugins(/privileges|/.+/json)?)` +
		`|POST /(containers/[^/]+/(wait|resize)|exec/[^/]+/resize))$`)
	// describedRequests have a body that creation describes.
	describedRequests = regexp.MustCompile(`^POST /((containers|networks|volumes)/create|containers/.+/exec)$`)
	// The ID of an exec instance means nothing later, and would keep repeated commands from being counted.
	execID = regexp.MustCompile(`^/exec/[^/]+`)
	longID = regexp.MustCompile(`\b([0-9a-f]{12})[0-9a-f]{52}\b`)
)

// record passes a request for the engine to Config.Accessed, unless it is routine. Callers on a socket are
// left out: they run on this machine and could use the engine's own socket.
func (e *engine) record(r *http.Request) error {
	route := r.Method + " " + r.URL.Path
	caller := rights.From(r.Context())
	routine := routineRequests.MatchString(route) && r.Header.Get("Upgrade") == ""
	if e.accessed == nil || caller == nil || caller.UserID == "" || routine {
		return nil
	}
	detail := describeQuery(r.URL.Query())
	if describedRequests.MatchString(route) {
		body, err := decode[creation](r)
		if err != nil {
			return err
		}
		detail = append(body.describe(), detail...)
	}
	path := longID.ReplaceAllString(execID.ReplaceAllString(r.URL.Path, "/exec/{id}"), "$1")
	e.accessed(r.Context(), r.Method+" "+path, strings.Join(detail, " "))
	return nil
}

// describeQuery returns the parameters that name something. Others, such as build arguments, may be secret.
func describeQuery(query url.Values) (out settings) {
	for _, name := range []string{"name", "names", "container", "fromImage", "repo", "tag", "t", "path", "signal"} {
		out.add(name, query[name]...)
	}
	return out
}

// settings is a list of "name" and "name=value" words.
type settings []string

func (s *settings) add(name string, values ...string) {
	if value := strings.Join(values, ","); value != "" {
		*s = append(*s, fmt.Sprintf("%s=%.120s", name, value))
	}
}

// creation is what the audit log says of a new container, exec instance, network or volume.
type creation struct {
	Name, Image, User string
	Entrypoint, Cmd   words
	DriverOpts        struct{ Device string }
	HostConfig        hostAccess
	hostAccess        // older engines also read these fields here
}

// hostAccess is what a container may use of its host.
type hostAccess struct {
	Privileged                    bool
	PidMode, IpcMode, NetworkMode string
	CapAdd                        words
	Binds, VolumesFrom            []string
	Mounts                        []struct{ Source string }
	Devices                       []struct{ PathOnHost string }
}

// describe puts the most important first, because an entry is limited in length.
func (c creation) describe() (out settings) {
	if c.Privileged || c.HostConfig.Privileged {
		out = append(out, "privileged")
	}
	out.add("name", c.Name)
	out.add("image", c.Image)
	out.add("program", describe.Program(slices.Concat(c.Entrypoint, c.Cmd)))
	out.add("user", c.User)
	if strings.HasPrefix(c.DriverOpts.Device, "/") && !strings.HasPrefix(c.DriverOpts.Device, "//") {
		out.add("device", c.DriverOpts.Device) // the address of a share may hold a password
	}
	c.HostConfig.describe(&out)
	c.hostAccess.describe(&out)
	return out
}

func (h hostAccess) describe(out *settings) {
	var namespaces, sources, devices []string
	for _, mode := range [][2]string{{"pid", h.PidMode}, {"ipc", h.IpcMode}, {"network", h.NetworkMode}} {
		if mode[1] == "host" {
			namespaces = append(namespaces, mode[0])
		}
	}
	for _, bind := range h.Binds {
		source, _, _ := strings.Cut(bind, ":")
		sources = append(sources, source)
	}
	for _, m := range h.Mounts {
		sources = append(sources, cmp.Or(m.Source, "(unnamed)"))
	}
	for _, d := range h.Devices {
		devices = append(devices, d.PathOnHost)
	}
	out.add("host", namespaces...)
	out.add("cap-add", h.CapAdd...)
	out.add("mounts", sources...)
	out.add("volumes-from", h.VolumesFrom...)
	out.add("devices", devices...)
}

// words is a list of strings. Engines also accept a single string for one.
type words []string

func (w *words) UnmarshalJSON(data []byte) error {
	var one string
	if json.Unmarshal(data, &one) != nil {
		return json.Unmarshal(data, (*[]string)(w))
	}
	*w = strings.Fields(one)
	return nil
}
