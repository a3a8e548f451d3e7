package process

import (
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"skep/agent/exec"
	"skep/api"
	"skep/model"
	"skep/model/template"
)

// taskVariable identifies a task's processes even after they leave its session.
const taskVariable = "SKEP_TASK_ID"

// defaultPath is used if the agent has no PATH.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// environment is a list of name=value entries. Later entries take precedence.
type environment []string

func (e *environment) set(name, value string) { *e = append(*e, name+"="+value) }

func (e environment) get(name string) string {
	for _, entry := range slices.Backward(e) {
		if n, value, _ := strings.Cut(entry, "="); n == name {
			return value
		}
	}
	return ""
}

// list returns each name once, with its last value.
func (e environment) list() []string {
	var out []string
	seen := make(map[string]bool)
	for _, entry := range slices.Backward(e) {
		name, _, found := strings.Cut(entry, "=")
		if name == "" || !found || seen[name] {
			continue
		}
		seen[name] = true
		out = append(out, entry)
	}
	slices.Reverse(out)
	return out
}

// inherit copies an allowlist of variables from the agent's environment.
func (e *environment) inherit() {
	e.set("PATH", defaultPath)
	for _, name := range []string{"PATH", "HOME", "LANG", "TZ"} {
		if value := os.Getenv(name); value != "" {
			e.set(name, value)
		}
	}
}

func (e *environment) setIdentity(data template.Data) {
	e.set(taskVariable, data.Task.ID)
	e.set("SKEP_TASK_NAME", data.Task.Name)
	e.set("SKEP_TASK_SLOT", data.Task.Slot)
	e.set("SKEP_SERVICE_ID", data.Service.ID)
	e.set("SKEP_SERVICE_NAME", data.Service.Name)
	e.set("SKEP_NODE_ID", data.Node.ID)
	e.set("SKEP_NODE_HOSTNAME", data.Node.Hostname)
}

func (e *environment) setVolumes(task *api.Task, deps exec.Dependencies) {
	for _, v := range task.GetVolumes() {
		path, _ := deps.Volume(v.GetId()) // checkMounted has checked the error
		e.set("SKEP_VOLUME_"+model.Variable(v.GetTarget()), path)
	}
}

// checkMounted returns an error if one of the task's volumes is not mounted yet.
func checkMounted(task *api.Task, deps exec.Dependencies) error {
	for _, v := range task.GetVolumes() {
		if _, err := deps.Volume(v.GetId()); err != nil {
			return err
		}
	}
	return nil
}

func (e *environment) setPorts(ports []*api.PortConfig) {
	for i, port := range ports {
		number := strconv.FormatUint(uint64(port.GetPublishedPort()), 10)
		if i == 0 {
			e.set("PORT", number)
		}
		suffix := port.GetName()
		if suffix == "" {
			suffix = strconv.FormatUint(uint64(port.GetTargetPort()), 10)
		}
		e.set("PORT_"+model.Variable(suffix), number)
	}
}

func (e *environment) setResources(resources []*api.GenericResource) {
	values := make(map[string][]string)
	for _, r := range resources {
		var kind, value string
		if named := r.GetNamedResourceSpec(); named != nil {
			kind, value = named.GetKind(), named.GetValue()
		} else if discrete := r.GetDiscreteResourceSpec(); discrete != nil {
			kind, value = discrete.GetKind(), strconv.FormatInt(discrete.GetValue(), 10)
		} else {
			continue
		}
		values[kind] = append(values[kind], value)
	}
	for _, kind := range slices.Sorted(maps.Keys(values)) {
		e.set("DOCKER_RESOURCE_"+model.Variable(kind), strings.Join(values[kind], ","))
	}
}
