package template

import (
	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// Check expands a service's templates with placeholder task and node data. It returns the first
// error, with kind Invalid. Runtimes without templates always pass.
func Check(spec *api.ServiceSpec) error {
	data := New(&api.Task{
		Id:                 "task-id",
		ServiceId:          "service-id",
		NodeId:             "node-id",
		Slot:               1,
		ServiceAnnotations: spec.GetAnnotations(),
	}, Node{ID: "node-id", Hostname: "hostname", Platform: Platform{Architecture: "architecture", OS: "os"}})

	task := spec.GetTask()
	if container := task.GetContainer(); container != nil {
		if _, err := data.Container(container); err != nil {
			return model.Errorf(model.Invalid, "%w", err)
		}
	}
	if payload := task.GetGeneric().GetPayload(); payload.MessageIs(&skep.ProcessSpec{}) {
		process := &skep.ProcessSpec{}
		if err := payload.UnmarshalTo(process); err != nil {
			return model.Errorf(model.Invalid, "decode the process spec: %w", err)
		}
		if _, err := data.Process(process); err != nil {
			return model.Errorf(model.Invalid, "%w", err)
		}
	}
	return nil
}
