package secrets

import (
	"skep/api"
	"skep/model"
)

// request is the body of SecretProvider.GetSecret in Docker's plugin protocol.
type request struct {
	SecretName          string            `json:",omitempty"`
	SecretLabels        map[string]string `json:",omitempty"`
	ServiceID           string            `json:",omitempty"`
	ServiceName         string            `json:",omitempty"`
	ServiceHostname     string            `json:",omitempty"`
	ServiceLabels       map[string]string `json:",omitempty"`
	ServiceEndpointSpec *endpoint         `json:",omitempty"`
	TaskID              string            `json:",omitempty"`
	TaskName            string            `json:",omitempty"`
	TaskImage           string            `json:",omitempty"`
	NodeID              string            `json:",omitempty"`
}

// endpoint and port use the numeric values of the SwarmKit enums.
type endpoint struct {
	Mode  int32  `json:",omitempty"`
	Ports []port `json:",omitempty"`
}

type port struct {
	Name          string `json:",omitempty"`
	Protocol      int32  `json:",omitempty"`
	TargetPort    uint32 `json:",omitempty"`
	PublishedPort uint32 `json:",omitempty"`
	PublishMode   int32  `json:",omitempty"`
}

// response is the result of SecretProvider.GetSecret.
type response struct {
	Value []byte
	Err   string
	// DoNotReuse restricts the value to the requesting task.
	DoNotReuse bool
}

func requestFor(secret *api.Secret, task *api.Task) request {
	r := request{
		SecretName:      secret.GetSpec().GetAnnotations().GetName(),
		SecretLabels:    secret.GetSpec().GetAnnotations().GetLabels(),
		ServiceID:       task.GetServiceId(),
		ServiceName:     task.GetServiceAnnotations().GetName(),
		ServiceHostname: task.GetSpec().GetContainer().GetHostname(),
		ServiceLabels:   task.GetServiceAnnotations().GetLabels(),
		TaskID:          task.GetId(),
		TaskName:        model.TaskName(task),
		TaskImage:       task.GetSpec().GetContainer().GetImage(),
		NodeID:          task.GetNodeId(),
	}
	if spec := task.GetEndpoint().GetSpec(); spec != nil {
		r.ServiceEndpointSpec = &endpoint{Mode: int32(spec.GetMode())}
		for _, p := range spec.GetPorts() {
			r.ServiceEndpointSpec.Ports = append(r.ServiceEndpointSpec.Ports, port{
				Name: p.GetName(), Protocol: int32(p.GetProtocol()),
				TargetPort: p.GetTargetPort(), PublishedPort: p.GetPublishedPort(), PublishMode: int32(p.GetPublishMode()),
			})
		}
	}
	return r
}
