package looptest

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api"
	"skep/store"
)

// writers lists the fields of an existing task that each component may write.
var writers = map[string]map[protoreflect.Name]bool{
	"orchestrator":    fields("desired_state", "annotations"),
	"volume moves":    fields("desired_state", "annotations"),
	"volume restores": fields("desired_state", "annotations"),
	"allocator":       fields("networks", "endpoint", "annotations", "service_annotations", "log_driver", "status"),
	"scheduler":       fields("node_id", "assigned_generic_resources", "volumes", "annotations", "status"),
	"agent":           fields("status"),
	"orphans":         fields("status"),
	"reaper":          fields("desired_state", "status", "networks"),
}

// states gives the inclusive range of observed states that each component may set.
var states = map[string][2]api.TaskState{
	"allocator": {api.TaskState_NEW, api.TaskState_PENDING},
	"scheduler": {api.TaskState_PENDING, api.TaskState_ASSIGNED},
	"agent":     {api.TaskState_ACCEPTED, api.TaskState_REJECTED},
	"reaper":    {api.TaskState_SHUTDOWN, api.TaskState_SHUTDOWN},
	"orphans":   {api.TaskState_ORPHANED, api.TaskState_ORPHANED},
}

// created are the fields that a task has when the orchestrator creates it.
var created = fields("id", "meta", "spec", "spec_version", "service_id", "slot", "node_id", "status", "desired_state", "job_iteration", "annotations")

func fields(names ...protoreflect.Name) map[protoreflect.Name]bool {
	set := map[protoreflect.Name]bool{}
	for _, n := range names {
		set[n] = true
	}
	return set
}

// WriteRules returns an error if writer changed a task field it does not own (see manager/STATES.md)
// or lowered a state. Use it as loop.Config.Check.
func WriteRules(writer string, c store.Change) error {
	if c.Kind != store.KindTask {
		return nil
	}
	prev, _ := c.Old.(*api.Task)
	cur, _ := c.New.(*api.Task)
	switch {
	case cur == nil:
		if writer != "reaper" {
			return fmt.Errorf("%s removed task %s, which only the reaper may", writer, c.ID())
		}
		return nil
	case prev == nil:
		return checkCreated(writer, cur)
	}
	return checkChanged(writer, prev, cur)
}

func checkCreated(writer string, t *api.Task) error {
	if writer != "orchestrator" {
		return fmt.Errorf("%s created task %s, which only the orchestrator may", writer, t.GetId())
	}
	if s := t.GetStatus().GetState(); s != api.TaskState_NEW {
		return fmt.Errorf("task %s was created in state %s", t.GetId(), s)
	}
	var err error
	t.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		if !created[f.Name()] {
			err = fmt.Errorf("%s created task %s with %s, which is not its own", writer, t.GetId(), f.Name())
		}
		return err == nil
	})
	return err
}

func checkChanged(writer string, prev, cur *api.Task) error {
	own := writers[writer]
	all := prev.ProtoReflect().Descriptor().Fields()
	for i := range all.Len() {
		f := all.Get(i)
		if f.Name() == "meta" || own[f.Name()] || equal(prev, cur, f) {
			continue
		}
		return fmt.Errorf("%s wrote %s of task %s, which is not its own", writer, f.Name(), cur.GetId())
	}
	if cur.GetDesiredState() < prev.GetDesiredState() {
		return fmt.Errorf("%s lowered the desired state of task %s from %s to %s", writer, cur.GetId(), prev.GetDesiredState(), cur.GetDesiredState())
	}
	from, to := prev.GetStatus().GetState(), cur.GetStatus().GetState()
	if to < from {
		return fmt.Errorf("%s took task %s back from %s to %s", writer, cur.GetId(), from, to)
	}
	if span, ok := states[writer]; ok && from != to && (to < span[0] || to > span[1]) {
		return fmt.Errorf("%s took task %s from %s to %s, which is not its step", writer, cur.GetId(), from, to)
	}
	return nil
}

func equal(prev, cur *api.Task, f protoreflect.FieldDescriptor) bool {
	a, b := prev.ProtoReflect(), cur.ProtoReflect()
	return a.Has(f) == b.Has(f) && (!a.Has(f) || a.Get(f).Equal(b.Get(f)))
}
