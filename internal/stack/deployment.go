package stack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/observe/redact"
	"skep/model"
	"skep/store"
)

// deployment writes a stack to a store.
type deployment struct {
	*request
	store   *store.Store
	control api.ControlServer
	// screen, if set, may refuse a service as it would refuse a request to create it.
	screen func(proto.Message) error

	// matching holds the versions of each declared secret and config that have the requested
	// content, oldest first.
	matching map[objectKey][]file
	// changes holds what the deployment has done so far.
	changes []*skep.StackChange
	// modified holds the names of the services that are left to another client.
	modified map[string]bool
	// deployID names the stored deploy that the writes belong to, if there is one.
	deployID string

	// holders is built on first use. See indexHolders.
	holders map[string][]holder
	// removed holds the IDs of the pruned services.
	removed []string
	// shared says, by name, what an undeclared service that stays has in common with a new one.
	shared map[string]string
	// stackValues is built on first use. See confidentialValues.
	stackValues redact.Values
}

// newDeployment returns a deployment that writes through control, which must be the Control service of over.
func newDeployment(r *request, over *store.Store, control api.ControlServer) *deployment {
	return &deployment{
		request: r, store: over, control: control,
		matching: map[objectKey][]file{}, shared: map[string]string{}, modified: map[string]bool{},
	}
}

// record adds a change to the result and returns it.
func (d *deployment) record(kind store.Kind, name string, action skep.StackChange_Action) *skep.StackChange {
	change := &skep.StackChange{Kind: kind.String(), Name: name, Action: action}
	d.changes = append(d.changes, change)
	return change
}

// apply writes the selected services. With an error, it returns what it has written until then.
func (d *deployment) apply(ctx context.Context) (*skep.ApplyStackResponse, error) {
	response := &skep.ApplyStackResponse{Waiting: map[string]string{}}
	err := d.applySelected(ctx, response)
	if err == nil && d.options.Collect {
		err = d.collect(ctx)
	}
	response.Changes, response.Modified = d.changes, slices.Sorted(maps.Keys(d.modified))
	return response, err
}

func (d *deployment) applySelected(ctx context.Context, response *skep.ApplyStackResponse) error {
	selected := map[string]bool{}
	for _, name := range d.options.Services {
		selected[name] = true
	}
	if err := d.checkRevisions(selected); err != nil {
		return err
	}
	if err := d.prepare(ctx, func(err error) error { return err }); err != nil {
		return err
	}
	for _, s := range d.services {
		name := s.Spec.Annotations.Name
		if !selected[name] || d.skipsOneShot(s) {
			continue
		}
		stopping, err := d.makeWay(ctx, s)
		if err != nil {
			return err
		}
		if len(stopping) > 0 {
			response.Waiting[name] = stopping[0].Name
			continue
		}
		switch written, err := d.service(ctx, s.Spec); {
		case err == nil:
			response.Services = append(response.Services, written)
		case !errors.Is(err, errModified) || !d.yields(name):
			return errorOf(store.KindService, name, err)
		}
	}
	return nil
}

// yields reports whether a service that another client has changed is left to that client, and notes that.
func (d *deployment) yields(name string) bool {
	if slices.Contains(d.options.Yielding, name) {
		d.modified[name] = true
	}
	return d.modified[name]
}

// prepare does everything that precedes the services. It passes the outcome for each object to
// handle, and stops if that returns an error.
func (d *deployment) prepare(ctx context.Context, handle func(error) error) error {
	if !d.options.Handover || d.options.PruneRest {
		if err := handle(d.pruneRest(ctx)); err != nil {
			return err
		}
	}
	for _, spec := range d.networks {
		if err := handle(errorOf(store.KindNetwork, spec.Annotations.Name, d.network(ctx, spec))); err != nil {
			return err
		}
	}
	stored := versionsIn(d.store.Read())
	for _, f := range d.files {
		if err := handle(errorOf(f.kind, f.name(), d.file(ctx, f, stored[f.key()]))); err != nil {
			return err
		}
	}
	return nil
}

// undeclared returns the stack's services that the request lacks.
func (d *deployment) undeclared() []*api.Service {
	return slices.DeleteFunc(servicesOf(d.store.Read(), d.options.Name), func(s *api.Service) bool {
		return d.declares(store.KindService, store.NameOf(s))
	})
}

// network creates a network unless it exists. Networks cannot be updated.
func (d *deployment) network(ctx context.Context, spec *api.NetworkSpec) error {
	name := spec.Annotations.Name
	old, exists := d.store.Read().Networks.Named(name)
	if !exists {
		if _, err := d.control.CreateNetwork(ctx, &api.CreateNetworkRequest{Spec: spec}); err != nil {
			return raced(err)
		}
		change := d.record(store.KindNetwork, name, skep.StackChange_CREATE)
		change.Fields, change.Warnings = diffNewNetwork(spec), model.NetworkWarnings(spec)
		hideInFields(change.Fields, nil, d.options.ShowEnv)
		return nil
	}
	if !d.owns(old.GetSpec().GetAnnotations()) {
		return model.Errorf(model.Exists, "it already exists outside this stack; declare it as external, or choose another name")
	}
	if err := model.CheckNetwork(spec); err != nil {
		return err
	}
	if spec.Internal && !old.GetSpec().GetInternal() && d.keepsIsolation() {
		return model.Errorf(model.Precondition, "it exists without internal: true, and a network cannot be updated; "+
			"give it another name, or remove the stack first")
	}
	change := d.record(store.KindNetwork, name, skep.StackChange_NONE)
	for _, f := range diffNetworks(old.GetSpec(), spec) {
		change.Unchangeable = append(change.Unchangeable, f.Path)
	}
	if len(change.Unchangeable) > 0 {
		change.Warnings = []string{fmt.Sprintf("the change to %s is ignored: a network cannot be updated; rename it, or remove the stack first",
			strings.Join(change.Unchangeable, ", "))}
	}
	return nil
}

// raced turns the error of creating an object that did not exist a moment ago into a conflict.
func raced(err error) error {
	if model.KindOf(err) == model.Exists {
		return model.Errorf(model.Conflict, "%w", err)
	}
	return err
}
