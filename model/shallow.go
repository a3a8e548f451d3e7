package model

import (
	"reflect"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// Shallow copies the top level of a message and shares everything below it.
// Objects in a snapshot never change, so a writer copies the level it changes:
//
//	t := model.Shallow(old)
//	t.Status = model.Shallow(old.Status)
//	t.Status.State = api.TaskState_RUNNING
//
// It is safe to marshal m concurrently: Shallow does not read the protobuf
// runtime's internal fields, such as the size cache.
func Shallow[M proto.Message](m M) M {
	if t, ok := any(m).(*api.Task); ok {
		return any(shallowTask(t)).(M)
	}
	src := reflect.ValueOf(m).Elem()
	dst := reflect.New(src.Type())
	for i := range src.NumField() {
		if field := dst.Elem().Field(i); field.CanSet() {
			field.Set(src.Field(i))
		}
	}
	out := dst.Interface().(M)
	if unknown := m.ProtoReflect().GetUnknown(); len(unknown) > 0 {
		out.ProtoReflect().SetUnknown(unknown)
	}
	return out
}

// shallowTask avoids reflection for the most frequently copied type. A test verifies that it
// covers every field.
func shallowTask(t *api.Task) *api.Task {
	c := &api.Task{
		Id: t.Id, Meta: t.Meta, Annotations: t.Annotations,
		ServiceId: t.ServiceId, ServiceAnnotations: t.ServiceAnnotations, Slot: t.Slot, JobIteration: t.JobIteration,
		Spec: t.Spec, SpecVersion: t.SpecVersion, Endpoint: t.Endpoint, LogDriver: t.LogDriver,
		Status: t.Status, DesiredState: t.DesiredState,
		NodeId: t.NodeId, Networks: t.Networks, Volumes: t.Volumes, AssignedGenericResources: t.AssignedGenericResources,
	}
	if unknown := t.ProtoReflect().GetUnknown(); len(unknown) > 0 {
		c.ProtoReflect().SetUnknown(unknown)
	}
	return c
}
