package apply

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/stack/specdiff"
	"skep/model"
	"skep/store"
)

// Deployment writes a stack to a store.
type Deployment struct {
	*Request
	store   *store.Store
	control api.ControlServer
	// Screen, if set, may refuse a service as it would refuse a request to create it.
	Screen func(proto.Message) error

	// matching holds the versions of each declared secret and config that have the requested
	// content, oldest first.
	matching map[lookup.Key][]lookup.File
	// Changes holds what the deployment has done so far.
	Changes []*skep.StackChange
	// modified holds the names of the services that are left to another client.
	modified map[string]bool
	// DeployID names the stored deploy that the writes belong to, if there is one.
	DeployID string
	// Restored names the data that a rollback with data restores before its services start.
	Restored []string

	// holders is built on first use. See indexHolders.
	holders map[string][]holder
	// Removed holds the IDs of the pruned services.
	Removed []string
	// Shared says, by name, what an undeclared service that stays has in common with a new one.
	Shared map[string]string
	// stackValues is built on first use. See confidentialValues.
	stackValues redact.Values
}

// NewDeployment returns a deployment that writes through control, which must be the Control service of over.
func NewDeployment(r *Request, over *store.Store, control api.ControlServer) *Deployment {
	return &Deployment{
		Request: r, store: over, control: control,
		matching: map[lookup.Key][]lookup.File{}, Shared: map[string]string{}, modified: map[string]bool{},
	}
}

// Record adds a change to the result and returns it.
func (d *Deployment) Record(kind store.Kind, name string, action skep.StackChange_Action) *skep.StackChange {
	change := &skep.StackChange{Kind: kind.String(), Name: name, Action: action}
	d.Changes = append(d.Changes, change)
	return change
}

// Apply writes the selected services. With an error, it returns what it has written until then.
func (d *Deployment) Apply(ctx context.Context) (*skep.ApplyStackResponse, error) {
	response := &skep.ApplyStackResponse{Waiting: map[string]string{}}
	err := d.applySelected(ctx, response)
	if err == nil && d.Options.Collect {
		err = d.Collect(ctx)
	}
	response.Changes, response.Modified = d.Changes, slices.Sorted(maps.Keys(d.modified))
	return response, err
}

func (d *Deployment) applySelected(ctx context.Context, response *skep.ApplyStackResponse) error {
	selected := map[string]bool{}
	for _, name := range d.Options.Services {
		selected[name] = true
	}
	if err := d.checkRevisions(selected); err != nil {
		return err
	}
	if err := d.Prepare(ctx, func(err error) error { return err }); err != nil {
		return err
	}
	for _, s := range d.Services {
		name := s.Spec.Annotations.Name
		if !selected[name] || d.SkipsOneShot(s) {
			continue
		}
		stopping, err := d.MakeWay(ctx, s)
		if err != nil {
			return err
		}
		if len(stopping) > 0 {
			response.Waiting[name] = stopping[0].Name
			continue
		}
		switch written, err := d.Service(ctx, s.Spec); {
		case err == nil:
			response.Services = append(response.Services, written)
		case !errors.Is(err, ErrModified) || !d.yields(name):
			return lookup.ErrorOf(store.KindService, name, err)
		}
	}
	return nil
}

// yields reports whether a service that another client has changed is left to that client, and notes that.
func (d *Deployment) yields(name string) bool {
	if slices.Contains(d.Options.Yielding, name) {
		d.modified[name] = true
	}
	return d.modified[name]
}

// Prepare does everything that precedes the services. It passes the outcome for each object to
// handle, and stops if that returns an error.
func (d *Deployment) Prepare(ctx context.Context, handle func(error) error) error {
	if err := d.recordHostNeeds(); err != nil {
		return err
	}
	if err := d.recordMachines(ctx); err != nil {
		return err
	}
	if !d.Options.Handover || d.Options.PruneRest {
		if err := handle(d.PruneRest(ctx)); err != nil {
			return err
		}
	}
	for _, spec := range d.Networks {
		if err := handle(lookup.ErrorOf(store.KindNetwork, spec.Annotations.Name, d.network(ctx, spec))); err != nil {
			return err
		}
	}
	stored := lookup.VersionsIn(d.store.Read())
	for _, f := range d.files {
		if err := handle(lookup.ErrorOf(f.Kind, f.Name(), d.file(ctx, f, stored[f.Key()]))); err != nil {
			return err
		}
	}
	return nil
}

// Undeclared returns the stack's services that the request lacks.
func (d *Deployment) Undeclared() []*api.Service {
	return slices.DeleteFunc(lookup.ServicesOf(d.store.Read(), d.Options.Name), func(s *api.Service) bool {
		return d.Declares(store.KindService, store.NameOf(s))
	})
}

// network creates a network unless it exists. Networks cannot be updated.
func (d *Deployment) network(ctx context.Context, spec *api.NetworkSpec) error {
	name := spec.Annotations.Name
	old, exists := d.store.Read().Networks.Named(name)
	if !exists {
		if err := checkNotLocal(d.store.Read(), d.Options.Name, name); err != nil {
			return err
		}
		if _, err := d.control.CreateNetwork(ctx, &api.CreateNetworkRequest{Spec: spec}); err != nil {
			return raced(err)
		}
		change := d.Record(store.KindNetwork, name, skep.StackChange_CREATE)
		change.Fields = specdiff.NewNetwork(spec)
		remark.AddWarnings(change, remark.Spec, model.NetworkWarnings(spec)...)
		specdiff.Hide(change.Fields, nil, d.Options.ShowEnv)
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
	change := d.Record(store.KindNetwork, name, skep.StackChange_NONE)
	for _, f := range specdiff.Networks(old.GetSpec(), spec) {
		change.Unchangeable = append(change.Unchangeable, f.Path)
	}
	if len(change.Unchangeable) > 0 {
		remark.Add(change, remark.Remark{
			Code: remark.Unchangeable,
			Text: "the change to " + strings.Join(change.Unchangeable, ", ") + " is ignored: a network cannot be updated",
			Next: "rename it, or remove the stack first",
		})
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
