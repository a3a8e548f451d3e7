package audit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/users"
	"skep/internal/engine/inputshim"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// An entry lists at most maxChanges objects, each with at most maxFields fields.
const maxChanges, maxFields = 20, 10

// changedObjects returns the objects that a transaction changed, and how many more there are.
func changedObjects(changes []store.Change) (listed []*skep.AuditChange, omitted uint32) {
	for _, c := range changes {
		o, action := c.New, "update"
		switch {
		case c.Old == nil:
			action = "create"
		case c.New == nil:
			o, action = c.Old, "remove"
		}
		if isBookkeeping(o, c.New == nil) || keepsLogin(c) {
			continue
		}
		if len(listed) == maxChanges {
			omitted++
			continue
		}
		change := &skep.AuditChange{Action: action, Id: o.GetId()}
		change.Kind, change.Name = identify(o)
		if c.Old != nil && c.New != nil {
			change.Fields = changedFields(c.Old, c.New)
		}
		listed = append(listed, change)
	}
	return listed, omitted
}

// details returns the values that an entry shows: the rights of a user, which are limited in size, the
// program of a one-off task, and the names of a service's host settings.
func details(changes []store.Change) string {
	for _, c := range changes {
		switch o := c.New.(type) {
		case *api.Resource:
			if user, ok := state.UserOf(o); ok {
				return users.Describe(user)
			}
		case *api.Service:
			if text := serviceDetails(o.GetSpec(), c.Old == nil); text != "" {
				return text
			}
		}
	}
	return ""
}

func serviceDetails(spec *api.ServiceSpec, created bool) string {
	var parts []string
	if created && state.IsOneOff(spec) && programOf(spec.GetTask()) != "" {
		parts = append(parts, fmt.Sprintf("program %q", programOf(spec.GetTask())))
	}
	if settings := state.HostSettingsOf(spec.GetTask()).ByComposeKey(); len(settings) > 0 {
		parts = append(parts, "host settings: "+clip(strings.Join(slices.Sorted(maps.Keys(settings)), ", ")))
	}
	return strings.Join(parts, "; ")
}

func programOf(task *api.TaskSpec) string {
	if process, _ := model.Process(task); process != nil {
		return describe.Program([]string{process.GetCommand()})
	}
	command := task.GetContainer().GetCommand()
	if own, wrapped := inputshim.Unwrap(command); wrapped {
		command = own
	}
	return describe.Program(slices.Concat(command, task.GetContainer().GetArgs()))
}

// isBookkeeping reports whether Skep writes o only to support another change.
func isBookkeeping(o store.Object, removed bool) bool {
	switch o := o.(type) {
	case *api.Extension:
		return state.Reserved(store.NameOf(o))
	case *api.Resource:
		switch o.Kind {
		case state.StackContentKind, state.RemovedNodeKind, state.UserAuthorityKind, state.InventoryKind,
			state.DeployKind, state.DeployFilesKind, state.DeployReturnKind, state.StackJobKind, state.ProjectMachinesKind,
			state.ServiceMountsKind:
			return true
		case state.StackHistoryKind:
			return !removed
		}
	}
	return false
}

// keepsLogin reports whether c only notes in a stored registry login that a service has a newer one.
func keepsLogin(c store.Change) bool {
	old, _ := c.Old.(*api.Resource)
	next, _ := c.New.(*api.Resource)
	before, existed := state.RegistryLoginOf(old)
	after, exists := state.RegistryLoginOf(next)
	return existed && exists && proto.Equal(before.Login, after.Login)
}

// identify returns the kind and the name by which users know o.
func identify(o store.Object) (kind, name string) {
	kind, name = store.KindOf(o).String(), store.NameOf(o)
	switch o := o.(type) {
	case *api.Node:
		name = o.GetDescription().GetHostname()
	case *api.Task:
		name = o.GetAnnotations().GetName()
	case *api.Resource:
		if state.Reserved(o.Kind) {
			kind, name = strings.TrimPrefix(o.Kind, state.Prefix), resourceName(o)
		}
	}
	return kind, clip(name)
}

// resourceName names one of Skep's own resources. The stored name is often a hash.
func resourceName(r *api.Resource) string {
	if claim, ok := state.VolumeClaimOf(r); ok {
		return claim.GetVolume() + " of " + claim.GetService()
	}
	if m, ok := state.VolumeMoveOf(r); ok && m.Stack != "" {
		return fmt.Sprintf("stack %s from %s to %s", m.Stack, m.From.GetHostname(), m.To.GetHostname())
	}
	if m, ok := state.VolumeMoveOf(r); ok && len(m.Volumes) > 0 {
		return fmt.Sprintf("%s from %s to %s", m.Volumes[0].Name, m.From.GetHostname(), m.To.GetHostname())
	}
	if restore, ok := state.VolumeRestoreOf(r); ok && len(restore.Data) > 0 {
		if kept := restore.Data[0].ReplacedCopy; kept != "" {
			return fmt.Sprintf("%s on %s from %s", restore.Data[0].Name, restore.To.GetHostname(), kept)
		}
		return fmt.Sprintf("%s on %s from snapshot %.8s", restore.Data[0].Name, restore.To.GetHostname(), restore.Data[0].Snapshot.GetId())
	}
	if image, ok := state.ShippedImageOf(r); ok {
		return image.GetReference()
	}
	if plan, ok := state.BackupPlanOf(r); ok {
		return plan.GetLocation()
	}
	if login, ok := state.RegistryLoginOf(r); ok {
		return login.GetLogin().GetScope()
	}
	if job := state.JobScheduleOf(r); job != nil {
		return job.GetName()
	}
	if r.Kind == state.StackHistoryKind {
		return state.StackHistoryOf(r).GetStack()
	}
	return strings.TrimPrefix(store.NameOf(r), r.Kind+".")
}

// changedFields returns the paths of the settings that differ between two versions of an object.
func changedFields(before, after store.Object) []string {
	switch old := before.(type) {
	case *api.Service:
		return diff(nil, "", old.Spec, after.(*api.Service).Spec)
	case *api.Node:
		return diff(nil, "", old.Spec, after.(*api.Node).Spec)
	case *api.Volume:
		return diff(nil, "", old.Spec, after.(*api.Volume).Spec)
	case *api.Cluster:
		next := after.(*api.Cluster)
		return diff(diff(nil, "", old.Spec, next.Spec), "root_ca.", old.RootCa, next.RootCa)
	case *api.Resource:
		user, isUser := state.UserOf(old)
		if next, _ := state.UserOf(after.(*api.Resource)); isUser {
			return diff(nil, "", user, next)
		}
	}
	return nil
}

// diff appends the paths that differ. It does not enter lists, maps or well-known types.
func diff(paths []string, prefix string, before, after proto.Message) []string {
	if before == after {
		return paths
	}
	a, b := before.ProtoReflect(), after.ProtoReflect()
	fields := a.Descriptor().Fields()
	for i := 0; i < fields.Len() && len(paths) < maxFields; i++ {
		field := fields.Get(i)
		switch inA, inB := a.Has(field), b.Has(field); {
		case !inA && !inB:
		case inA && inB && isNested(field):
			x, y := a.Get(field).Message().Interface(), b.Get(field).Message().Interface()
			paths = diff(paths, prefix+field.TextName()+".", x, y)
		case inA != inB || !a.Get(field).Equal(b.Get(field)):
			paths = append(paths, prefix+field.TextName())
		}
	}
	return paths
}

func isNested(field protoreflect.FieldDescriptor) bool {
	m := field.Message()
	return m != nil && field.Cardinality() != protoreflect.Repeated && m.ParentFile().Package() != "google.protobuf"
}
