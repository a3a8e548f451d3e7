package apply

import (
	"errors"
	"io"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Request is a received stack.
type Request struct {
	Options *skep.StackOptions
	// Parts holds the objects as they were sent, and the next fields the same by kind.
	Parts    []*skep.StackPart
	Networks []*api.NetworkSpec
	files    []lookup.File
	Services []*skep.StackService
	// MissingFolders is the result of DecideMissingFolders.
	MissingFolders []MissingFolder
	declared       map[lookup.Key]bool
	// byName holds the Services by name.
	byName map[string]*skep.StackService
	// absentDevices holds, by service, what LeaveOutAbsentDevices has removed.
	absentDevices map[string][]state.Need
	// leftOutLimits holds, by service, what AddLimits and LeaveOutUnmetLimits have removed.
	leftOutLimits map[string][]leftOutLimit
	// closedByLimits holds, by service, the nodes that LeaveOutUnmetLimits has found unable to take it over with its new limits.
	closedByLimits map[string][]*api.Node
}

// NewRequest returns a stack without objects.
func NewRequest(options *skep.StackOptions) *Request {
	return &Request{
		Options: options, declared: map[lookup.Key]bool{}, byName: map[string]*skep.StackService{}, absentDevices: map[string][]state.Need{},
		leftOutLimits: map[string][]leftOutLimit{}, closedByLimits: map[string][]*api.Node{},
	}
}

// RequestOf returns the stack that consists of parts.
func RequestOf(options *skep.StackOptions, parts []*skep.StackPart) (*Request, error) {
	r := NewRequest(options)
	for _, part := range parts {
		if err := r.Add(part); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// With returns the same stack with other options.
func (r *Request) With(options *skep.StackOptions) *Request {
	other := *r
	other.Options = options
	return &other
}

// Receive reads the options and then the objects of a stack, until next returns io.EOF.
func Receive(next func() (*skep.StackPart, error)) (*Request, error) {
	first, err := next()
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	r := NewRequest(first.GetOptions())
	if r.Options.GetName() == "" {
		return nil, model.Errorf(model.Invalid, "the stack has no name: send the options first")
	}
	var size compose.Meter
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
		if err := r.Add(part); err != nil {
			return nil, err
		}
	}
}

// Add appends an object, which must belong to the stack and have a name of its own.
func (r *Request) Add(part *skep.StackPart) error {
	var kind store.Kind
	var annotations *api.Annotations
	switch p := part.GetPart().(type) {
	case *skep.StackPart_Network:
		kind, annotations = store.KindNetwork, p.Network.GetAnnotations()
		r.Networks = append(r.Networks, p.Network)
	case *skep.StackPart_Secret:
		kind, annotations = store.KindSecret, p.Secret.GetAnnotations()
		r.files = append(r.files, lookup.SecretFile(p.Secret))
	case *skep.StackPart_Config:
		kind, annotations = store.KindConfig, p.Config.GetAnnotations()
		r.files = append(r.files, lookup.ConfigFile(p.Config))
	case *skep.StackPart_Service:
		kind, annotations = store.KindService, p.Service.GetSpec().GetAnnotations()
		r.Services = append(r.Services, p.Service)
		r.byName[annotations.GetName()] = p.Service
	case *skep.StackPart_UsesHostSettings: // sent by the swarmctl of 0.12.0, and stored with its deploys
		r.Parts = append(r.Parts, part)
		return nil
	default:
		return model.Errorf(model.Invalid, "unexpected part of a stack: send a network, secret, config or service after the options")
	}
	key := lookup.Key{Kind: kind, Name: annotations.GetName()}
	switch {
	case !r.owns(annotations):
		return model.Errorf(model.Invalid, "%s %.80q does not belong to stack %.80q: set its label %s", kind, key.Name, r.Options.Name, model.StackLabel)
	case r.declared[key]:
		return model.Errorf(model.Invalid, "%s %.80q is declared twice: give each a name of its own", kind, key.Name)
	}
	r.declared[key], r.Parts = true, append(r.Parts, part)
	return nil
}

// owns reports whether an object with these annotations belongs to the stack.
func (r *Request) owns(a *api.Annotations) bool { return lookup.Belongs(a, r.Options.Name) }

// hasFinalSpecs reports whether the specs have been deployed before, and so have all the defaults that they are to get.
func (r *Request) hasFinalSpecs() bool { return r.Options.Rollback || r.Options.Unattended }

// Specs returns the specs of the services.
func (r *Request) Specs() []*api.ServiceSpec {
	specs := make([]*api.ServiceSpec, len(r.Services))
	for i, s := range r.Services {
		specs[i] = s.GetSpec()
	}
	return specs
}

// ForgetKeptImages removes what holds only until the images are settled, and must not be stored.
func (r *Request) ForgetKeptImages() {
	for _, s := range r.Services {
		s.KeptImage = nil
	}
}

// FactsOf returns what the leader has found out about the mounts of a service, or nil.
func (r *Request) FactsOf(service string) *skep.MountFacts { return r.byName[service].GetMountFacts() }

// Declares reports whether the stack has an object.
func (r *Request) Declares(kind store.Kind, name string) bool {
	return r.declared[lookup.Key{Kind: kind, Name: name}]
}
