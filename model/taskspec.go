package model

import (
	"strings"

	"skep/api"
)

const (
	minNanoCPUs    = 1_000_000 // a thousandth of a core
	minMemoryBytes = 4 << 20
	minRuntimeKind = 3

	maxConstraintLength = 1024
)

// RuntimeOf names the runtime that a task needs: "container", "attachment", or
// the kind of a generic runtime ("process"); empty when the spec names none.
func RuntimeOf(spec *api.TaskSpec) string {
	switch r := spec.GetRuntime().(type) {
	case *api.TaskSpec_Container:
		return RuntimeContainer
	case *api.TaskSpec_Attachment:
		return "attachment"
	case *api.TaskSpec_Generic:
		return r.Generic.GetKind()
	}
	return ""
}

func checkTask(spec *api.TaskSpec) error {
	if err := checkResources("task.resources.limits", spec.GetResources().GetLimits()); err != nil {
		return err
	}
	if err := checkResources("task.resources.reservations", spec.GetResources().GetReservations()); err != nil {
		return err
	}
	for i, c := range spec.GetPlacement().GetConstraints() {
		if len(c) > maxConstraintLength {
			return Errorf(Invalid, "task.placement.constraints.%d, %.80q…, is too long: %d characters, maximum %d", i, c, len(c), maxConstraintLength)
		}
	}
	if _, err := ParseConstraints(spec.GetPlacement().GetConstraints()); err != nil {
		return err
	}
	if err := checkResourceReferences(spec); err != nil {
		return err
	}
	return checkRuntime(spec)
}

func checkRuntime(spec *api.TaskSpec) error {
	switch r := spec.GetRuntime().(type) {
	case *api.TaskSpec_Container:
		return checkContainer(r.Container)
	case *api.TaskSpec_Generic:
		return checkGeneric(spec, r.Generic)
	case *api.TaskSpec_Attachment:
		return Errorf(Unimplemented, "services cannot use the attachment runtime: use a container or a process")
	}
	return Errorf(Invalid, "the task has no runtime: set task.container or task.generic")
}

func checkGeneric(spec *api.TaskSpec, g *api.GenericRuntimeSpec) error {
	kind := g.GetKind()
	if len(kind) < minRuntimeKind {
		return Errorf(Invalid, "task.generic.kind is %q: must have at least %d characters, such as %q", kind, minRuntimeKind, ProcessKind)
	}
	if strings.EqualFold(kind, "container") || strings.EqualFold(kind, "attachment") {
		return Errorf(Invalid, "task.generic.kind is %q: that runtime is built in; set task.%s instead", kind, strings.ToLower(kind))
	}
	if g.GetPayload().GetTypeUrl() == "" || len(g.GetPayload().GetValue()) == 0 {
		return Errorf(Invalid, "task.generic.payload is empty: a %.80q task requires a type URL and a value", kind)
	}
	if kind == ProcessKind {
		return checkProcess(spec)
	}
	return nil
}

// checkResources validates limits or reservations. Generic resources must be counts, because the
// scheduler picks the names.
func checkResources(path string, r *api.Resources) error {
	if cpu := r.GetNanoCpus(); cpu != 0 && cpu < minNanoCPUs {
		return Errorf(Invalid, "%s.nano_cpus is %d: must be at least %d (0.001 CPU), or 0 for none", path, cpu, minNanoCPUs)
	}
	if mem := r.GetMemoryBytes(); mem != 0 && mem < minMemoryBytes {
		return Errorf(Invalid, "%s.memory_bytes is %d: must be at least %d (4 MiB), or 0 for none", path, mem, minMemoryBytes)
	}
	seen := make(map[string]bool, len(r.GetGeneric()))
	for i, g := range r.GetGeneric() {
		discrete := g.GetDiscreteResourceSpec()
		switch kind := discrete.GetKind(); {
		case discrete == nil:
			return Errorf(Invalid, "%s.generic.%d is not a count: tasks cannot request resources by name; use discrete_resource_spec", path, i)
		case kind == "":
			return Errorf(Invalid, "%s.generic.%d has no kind", path, i)
		case discrete.GetValue() < 0:
			return Errorf(Invalid, "%s.generic.%d requests %d of %.80q: the count must not be negative", path, i, discrete.GetValue(), kind)
		case seen[kind]:
			return Errorf(Invalid, "%s.generic requests %.80q twice: combine the counts", path, kind)
		default:
			seen[kind] = true
		}
	}
	return nil
}

func checkResourceReferences(spec *api.TaskSpec) error {
	for i, r := range spec.GetResourceReferences() {
		if r.GetResourceId() == "" {
			return Errorf(Invalid, "task.resource_references.%d has no ID: set resource_id", i)
		}
	}
	return nil
}
