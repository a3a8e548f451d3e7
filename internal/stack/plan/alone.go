package plan

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/manager/controlapi"
	"skep/model"
	"skep/model/template"
	"skep/store"
)

// CheckAlone validates a stack without a swarm, and returns the problems for which every swarm would refuse the stack. It
// deploys to an empty store with stand-ins for the external networks, secrets and configs, so the rules are the same as in
// a plan.
func CheckAlone(ctx context.Context, name string, parts []*skep.StackPart) ([]*skep.StackProblem, error) {
	r, size := apply.NewRequest(&skep.StackOptions{Name: name}), compose.Meter{}
	for _, part := range parts {
		if err := size.Add(part); err != nil {
			return nil, err
		}
		if err := r.Add(proto.CloneOf(part)); err != nil {
			return nil, err
		}
	}
	// The pool from which the other networks get their subnets differs between swarms.
	slices.SortStableFunc(r.Networks, func(a, b *api.NetworkSpec) int {
		return cmp.Compare(len(b.GetIpam().GetConfigs()), len(a.GetIpam().GetConfigs()))
	})
	slices.SortStableFunc(r.Services, func(a, b *skep.StackService) int { return cmp.Compare(a.Stage, b.Stage) })
	empty := store.NewLocal(store.Config{})
	control := controlapi.New(controlapi.Config{
		Store: empty, NewID: newID, CheckTemplates: template.Check, CheckDriver: func(context.Context, string) error { return nil },
	})
	for _, o := range standIns(r) {
		if err := empty.Update(ctx, func(tx *store.Tx) error { return tx.Create(o) }); err != nil && model.KindOf(err) != model.Exists {
			return nil, err
		}
	}
	s := &Planner{Now: time.Now, Control: func(over *store.Store) api.ControlServer { return control.WithStore(over) }}
	d := s.newDryDeployment(r, empty.Read(), nil)
	defer d.sim.Close()
	err := d.Prepare(ctx, d.problems.add)
	for _, service := range r.Services {
		if c := service.Spec.GetTask().GetContainer(); state.IsShipped(c.GetImage()) { // only a swarm can have it
			c.Image = "shipped"
		}
		err = errors.Join(err, d.deploy(ctx, service))
	}
	return d.problems.list, err
}

func newID() string { return model.NewID(rand.Reader) }

// standIns returns an ingress network, and an object for each reference to one that the stack does not declare.
func standIns(r *apply.Request) []store.Object {
	network := func(name string) *api.Network {
		return &api.Network{Id: newID(), Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: name}}}
	}
	ingress := network(newID())
	ingress.Spec.Ingress = true
	objects := []store.Object{ingress}
	for _, spec := range r.Specs() {
		for _, a := range spec.GetTask().GetNetworks() {
			if !r.Declares(store.KindNetwork, a.Target) {
				objects = append(objects, network(a.Target))
			}
		}
		_ = lookup.BindFiles(proto.CloneOf(spec.GetTask()), func(kind store.Kind, name string) (id, version string) { // the deploy reports an error
			switch annotations := (&api.Annotations{Name: name}); {
			case r.Declares(kind, name):
			case kind == store.KindSecret:
				objects = append(objects, &api.Secret{Id: newID(), Spec: &api.SecretSpec{Annotations: annotations}})
			default:
				objects = append(objects, &api.Config{Id: newID(), Spec: &api.ConfigSpec{Annotations: annotations}})
			}
			return "", name
		})
	}
	return objects
}
