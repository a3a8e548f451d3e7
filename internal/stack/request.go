package stack

import (
	"errors"
	"io"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/limit"
	"skep/model"
	"skep/store"
)

// request is a received stack.
type request struct {
	options *skep.StackOptions
	// parts holds the objects as they were sent, and the next fields the same by kind.
	parts    []*skep.StackPart
	networks []*api.NetworkSpec
	files    []file
	services []*skep.StackService
	declared map[objectKey]bool
	// serviceLabels holds the requested labels by the name of the service.
	serviceLabels map[string]map[string]string
}

// newRequest returns a stack without objects.
func newRequest(options *skep.StackOptions) *request {
	return &request{options: options, declared: map[objectKey]bool{}, serviceLabels: map[string]map[string]string{}}
}

// requestOf returns the stack that consists of parts.
func requestOf(options *skep.StackOptions, parts []*skep.StackPart) (*request, error) {
	r := newRequest(options)
	for _, part := range parts {
		if err := r.add(part); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// with returns the same stack with other options.
func (r *request) with(options *skep.StackOptions) *request {
	other := *r
	other.options = options
	return &other
}

// receive reads the options and then the objects of a stack, until next returns io.EOF.
func receive(next func() (*skep.StackPart, error)) (*request, error) {
	first, err := next()
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	r := newRequest(first.GetOptions())
	if r.options.GetName() == "" {
		return nil, model.Errorf(model.Invalid, "the stack has no name: send the options first")
	}
	var size limit.Meter
	for {
		part, err := next()
		if errors.Is(err, io.EOF) {
			return r, nil
		}
		if err != nil {
			return nil, err
		}
		if err := size.Add(part); err != nil {
			return nil, err
		}
		if err := r.add(part); err != nil {
			return nil, err
		}
	}
}

// add appends an object, which must belong to the stack and have a name of its own.
func (r *request) add(part *skep.StackPart) error {
	var kind store.Kind
	var annotations *api.Annotations
	switch p := part.GetPart().(type) {
	case *skep.StackPart_Network:
		kind, annotations = store.KindNetwork, p.Network.GetAnnotations()
		r.networks = append(r.networks, p.Network)
	case *skep.StackPart_Secret:
		kind, annotations = store.KindSecret, p.Secret.GetAnnotations()
		r.files = append(r.files, secretFile(p.Secret))
	case *skep.StackPart_Config:
		kind, annotations = store.KindConfig, p.Config.GetAnnotations()
		r.files = append(r.files, configFile(p.Config))
	case *skep.StackPart_Service:
		kind, annotations = store.KindService, p.Service.GetSpec().GetAnnotations()
		r.services = append(r.services, p.Service)
		r.serviceLabels[annotations.GetName()] = annotations.GetLabels()
	default:
		return model.Errorf(model.Invalid, "unexpected part of a stack: send a network, secret, config or service after the options")
	}
	key := objectKey{kind, annotations.GetName()}
	switch {
	case !r.owns(annotations):
		return model.Errorf(model.Invalid, "%s %.80q does not belong to stack %.80q: set its label %s", kind, key.name, r.options.Name, model.StackLabel)
	case r.declared[key]:
		return model.Errorf(model.Invalid, "%s %.80q is declared twice: give each a name of its own", kind, key.name)
	}
	r.declared[key], r.parts = true, append(r.parts, part)
	return nil
}

// owns reports whether an object with these annotations belongs to the stack.
func (r *request) owns(a *api.Annotations) bool { return belongs(a, r.options.Name) }

// specs returns the specs of the services.
func (r *request) specs() []*api.ServiceSpec {
	specs := make([]*api.ServiceSpec, len(r.services))
	for i, s := range r.services {
		specs[i] = s.GetSpec()
	}
	return specs
}

// declares reports whether the stack has an object.
func (r *request) declares(kind store.Kind, name string) bool {
	return r.declared[objectKey{kind, name}]
}
