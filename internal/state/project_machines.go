package state

import (
	"skep/api"
	"skep/api/skep"
)

// ProjectMachinesID returns the ID and name of the resource that stores the machines of a project.
func ProjectMachinesID(stack string) string { return hashedID(ProjectMachinesKind, stack, "") }

// ProjectMachinesResource returns the resource that stores m.
func ProjectMachinesResource(m *skep.ProjectMachines) (*api.Resource, error) {
	id := ProjectMachinesID(m.GetStack())
	return resourceWith(ProjectMachinesKind, id, id, m)
}

// ProjectMachinesOf returns a copy of the payload of r, and false if r is nil, of another kind or unreadable.
func ProjectMachinesOf(r *api.Resource) (*skep.ProjectMachines, bool) {
	return payloadOf[*skep.ProjectMachines](r, ProjectMachinesKind)
}
