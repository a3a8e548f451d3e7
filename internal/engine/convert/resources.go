package convert

import (
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"skep/api"
	"skep/model"
)

// requirements takes the PID limit separately because SwarmKit keeps it in the container spec.
func requirements(r *api.ResourceRequirements, pids int64) *swarm.ResourceRequirements {
	if r == nil && pids == 0 {
		return nil
	}
	out := &swarm.ResourceRequirements{}
	if l := r.GetLimits(); l != nil || pids != 0 {
		out.Limits = &swarm.Limit{NanoCPUs: l.GetNanoCpus(), MemoryBytes: l.GetMemoryBytes(), Pids: pids}
	}
	if v := r.GetReservations(); v != nil {
		out.Reservations = new(resources(v))
	}
	if v := r.GetSwapBytes(); v != nil {
		out.SwapBytes = new(v.Value)
	}
	if v := r.GetMemorySwappiness(); v != nil {
		out.MemorySwappiness = new(v.Value)
	}
	return out
}

func (p *parser) requirements(r *swarm.ResourceRequirements) *api.ResourceRequirements {
	if r == nil {
		return nil
	}
	out := &api.ResourceRequirements{}
	if v := r.Limits; v != nil {
		out.Limits = &api.Resources{NanoCpus: v.NanoCPUs, MemoryBytes: v.MemoryBytes}
	}
	if v := r.Reservations; v != nil {
		out.Reservations = &api.Resources{NanoCpus: v.NanoCPUs, MemoryBytes: v.MemoryBytes, Generic: each(v.GenericResources, p.genericResource)}
	}
	if r.SwapBytes != nil {
		out.SwapBytes = wrapperspb.Int64(*r.SwapBytes)
	}
	if r.MemorySwappiness != nil {
		out.MemorySwappiness = wrapperspb.Int64(*r.MemorySwappiness)
	}
	return out
}

func resources(r *api.Resources) swarm.Resources {
	return swarm.Resources{NanoCPUs: r.GetNanoCpus(), MemoryBytes: r.GetMemoryBytes(), GenericResources: each(r.GetGeneric(), genericResource)}
}

func genericResource(r *api.GenericResource) swarm.GenericResource {
	if named := r.GetNamedResourceSpec(); named != nil {
		return swarm.GenericResource{NamedResourceSpec: &swarm.NamedGenericResource{Kind: named.Kind, Value: named.Value}}
	}
	discrete := r.GetDiscreteResourceSpec()
	return swarm.GenericResource{DiscreteResourceSpec: &swarm.DiscreteGenericResource{Kind: discrete.GetKind(), Value: discrete.GetValue()}}
}

func (p *parser) genericResource(r swarm.GenericResource) *api.GenericResource {
	switch named, discrete := r.NamedResourceSpec, r.DiscreteResourceSpec; {
	case (named == nil) == (discrete == nil):
		p.fail("invalid generic resource: set either NamedResourceSpec or DiscreteResourceSpec")
		return nil
	case named != nil:
		return model.NamedResource(named.Kind, named.Value)
	default:
		return model.DiscreteResource(discrete.Kind, discrete.Value)
	}
}
