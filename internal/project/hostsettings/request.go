package hostsettings

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/copiedfiles"
	"skep/internal/engine/taskfiles"
	"skep/internal/state"
	"skep/model"
	"skep/model/template"
	"skep/store"
)

// containerName returns the name by which an engine's agent finds the container of t.
func containerName(t *api.Task) string { return template.New(t, template.Node{}).Task.Name }

// recreationOf returns everything that an engine gives a task's container but does not show in its API. The settings
// come from the stored spec, never from the container, whose labels an image can supply.
func recreationOf(s *store.Snapshot, t *api.Task) (*skep.ContainerExchange, error) {
	settings, err := state.ParseHostSettings(state.HostSettingsText(t.GetSpec()))
	if err != nil {
		return nil, fmt.Errorf("read its host settings: %w", err)
	}
	for _, p := range t.GetEndpoint().GetPorts() {
		port := state.HostPort{Target: p.GetTargetPort(), Protocol: strings.ToLower(p.GetProtocol().String())}
		if p.GetPublishedPort() != 0 {
			port.Published = strconv.Itoa(int(p.GetPublishedPort()))
		}
		settings.Ports = append(settings.Ports, port)
	}
	for i, n := range settings.Networks {
		if n.ReplicaPrefix != "" {
			number := max(t.GetSlot(), 1) // a task of a global service has no slot
			settings.Networks[i].Aliases = append(n.Aliases, n.ReplicaPrefix+strconv.FormatUint(number, 10))
		}
	}
	x := &skep.ContainerExchange{Name: containerName(t), TaskId: t.GetId(), Settings: settings.String(), Links: state.Links(t)}
	x.Limits = state.LimitsText(t.GetSpec())
	if owner, bound := s.Tasks.Get(state.NetworkOwner(t)); bound {
		x.NetworkOf = containerName(owner)
	} else {
		x.Endpoints = endpointsOf(t)
	}
	node, _ := s.Nodes.Get(t.GetNodeId())
	data := template.New(t, template.NodeOf(node.GetId(), node.GetDescription()))
	expanded, err := data.Container(copiedfiles.MountLive(t).GetSpec().GetContainer())
	if err != nil {
		return nil, err
	}
	x.Files, err = taskfiles.Load(expanded, storedFiles{s}, data)
	return x, err
}

// endpointsOf leaves out the networks host and bridge, which are the network mode of the placeholder.
func endpointsOf(t *api.Task) (endpoints []*skep.ContainerEndpoint) {
	service := t.GetServiceAnnotations().GetName()
	for _, a := range t.GetNetworks() {
		if _, predefined := a.GetNetwork().GetSpec().GetAnnotations().GetLabels()[model.PredefinedLabel]; predefined {
			continue
		}
		e := &skep.ContainerEndpoint{
			NetworkId: a.GetNetwork().GetId(), NetworkName: store.NameOf(a.GetNetwork()), DriverOptions: a.GetDriverAttachmentOpts(),
		}
		e.Ipv4Address, e.Ipv6Address = addressPair(a)
		for _, name := range slices.Concat([]string{service}, a.GetAliases()) {
			e.Aliases = append(e.Aliases, name, "tasks."+name)
		}
		endpoints = append(endpoints, e)
	}
	return endpoints
}

// storedFiles implements taskfiles.Source.
type storedFiles struct{ s *store.Snapshot }

func (f storedFiles) Secret(id string) (*api.Secret, error) {
	secret, exists := f.s.Secrets.Get(id)
	if !exists {
		return nil, model.Errorf(model.NotFound, "it was removed")
	}
	return secret, CheckSecret(secret)
}

func (f storedFiles) Config(id string) (*api.Config, error) {
	config, exists := f.s.Configs.Get(id)
	if !exists {
		return nil, model.Errorf(model.NotFound, "it was removed")
	}
	return config, nil
}

// CheckSecret refuses a secret whose value only the dispatcher can fetch.
func CheckSecret(secret *api.Secret) error {
	if secret.GetSpec().GetDriver() == nil {
		return nil
	}
	return model.Errorf(model.Invalid, "a service with host settings cannot use secret %s, which has a driver: "+
		"store its value in the swarm", store.NameOf(secret))
}
