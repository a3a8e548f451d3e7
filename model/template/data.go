package template

import (
	"strconv"

	"skep/api"
)

// Data holds the values available to templates.
type Data struct {
	Service Service
	Node    Node
	Task    Task
}

// Service is the service that a task belongs to.
type Service struct {
	ID     string
	Name   string
	Labels map[string]string
}

// Node is the machine on which a task runs.
type Node struct {
	ID       string
	Hostname string
	Platform Platform
}

// Platform is a node's architecture and operating system, such as "x86_64" and "linux".
type Platform struct {
	Architecture string
	OS           string
}

// Task identifies the task being expanded.
type Task struct {
	ID   string
	Name string
	// Slot is the slot number, or the node ID for a global service.
	Slot string
}

// NodeOf returns the node with this ID and description, which may be nil.
func NodeOf(id string, description *api.NodeDescription) Node {
	return Node{
		ID:       id,
		Hostname: description.GetHostname(),
		Platform: Platform{
			Architecture: description.GetPlatform().GetArchitecture(),
			OS:           description.GetPlatform().GetOs(),
		},
	}
}

// New returns the template data for task on node.
func New(task *api.Task, node Node) Data {
	slot := task.GetNodeId()
	if task.GetSlot() != 0 {
		slot = strconv.FormatUint(task.GetSlot(), 10)
	}
	return Data{
		Service: Service{
			ID:     task.GetServiceId(),
			Name:   task.GetServiceAnnotations().GetName(),
			Labels: task.GetServiceAnnotations().GetLabels(),
		},
		Node: node,
		Task: Task{ID: task.GetId(), Name: name(task, slot), Slot: slot},
	}
}

// name returns the task's explicit name, or else SERVICE.SLOT.ID.
func name(task *api.Task, slot string) string {
	if name := task.GetAnnotations().GetName(); name != "" {
		return name
	}
	return task.GetServiceAnnotations().GetName() + "." + slot + "." + task.GetId()
}
