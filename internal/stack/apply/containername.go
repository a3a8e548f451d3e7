package apply

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/project/reservednames"
	"skep/internal/state"
)

// withContainerName returns want with the name of its container under Compose, if its node has to reserve that name and
// cannot derive it. Other services get no label, so that their specs do not change with the release of the manager.
func (d *Deployment) withContainerName(old *api.Service, want *api.ServiceSpec) *api.ServiceSpec {
	name := d.byName[want.Annotations.Name].GetContainerName()
	if name == "" { // the request or the revision is from release 0.10.0 or earlier
		name = old.GetSpec().GetAnnotations().GetLabels()[state.ContainerNameLabel]
	}
	if name == "" || name == reservednames.DefaultName(want) || reservednames.Of(want) == "" {
		return want
	}
	spec := proto.CloneOf(want)
	spec.Annotations.Labels[state.ContainerNameLabel] = name
	return spec
}
