package plan

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/imagevolume"
	"skep/internal/volumes/unnamed"
	"skep/model"
	"skep/store"
)

// PrepareVolumes has the nodes carry over the volumes of a predicted deployment, and delete those of its earlier builds.
// It must precede the first write. If the deploy then fails, the old tasks still have their files, and a repetition does no harm.
// It marks the named volumes that have got files, in the request and in p.
func (s *Planner) PrepareVolumes(ctx context.Context, p *Prediction) error {
	if s.Ask == nil {
		return nil
	}
	for _, c := range p.carries {
		err := s.prepareOn(ctx, c.node, &skep.NodePrepareVolumes{Carries: []*skep.VolumeCarry{c.request}})
		if err == nil {
			p.markCarried(c)
			continue
		}
		// A swarmd of an earlier release must not block a deploy for a volume in which it has seen nothing.
		isExcused := c.mayFail || model.KindOf(err) == model.Unimplemented && !c.written
		if isExcused {
			continue
		}
		return model.Errorf(model.Precondition, "nothing was deployed, because node %s has not given volume %s the files of the "+
			"anonymous volume at %.200s: %s; to deploy without them, add --accept-loss %s",
			state.NodeName(c.node), c.request.To, c.target, err.Error(), escape.Argument(c.lossName(c.service)))
	}
	x := claims.NewIndex(p.Before)
	for _, n := range x.NodesWithInventory(p.Before) {
		if obsolete := p.obsoleteVolumes(x, n); len(obsolete) > 0 {
			_ = s.prepareOn(ctx, n, &skep.NodePrepareVolumes{Obsolete: obsolete}) // the next change of those files tries again
		}
	}
	return nil
}

// markCarried has rollbacks keep a volume that the files name. They keep an image volume anyway.
func (p *Prediction) markCarried(c carry) {
	if c.named == nil || c.task == nil { // a service that comes from Compose has no earlier spec
		return
	}
	imagevolume.MarkCarried(c.named)
	planned := p.services[store.NameOf(c.service)]
	planned.Spec = proto.CloneOf(planned.Spec) // it may be the stored one
	imagevolume.MarkCarried(unnamed.MountAt(planned.Spec.Task, c.target))
}

func (s *Planner) prepareOn(ctx context.Context, n *api.Node, request *skep.NodePrepareVolumes) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	message := &skep.ManagerMessage{Message: &skep.ManagerMessage_PrepareVolumes{PrepareVolumes: request}}
	_, err := s.Ask(ctx, pair.MachineOf(s.Store.Read().Nodes.Get, n), message)
	return err
}

// obsoleteVolumes returns the disposable volumes on n that are older than the ones which the deployment replaces.
func (p *Prediction) obsoleteVolumes(x *claims.Index, n *api.Node) (obsolete []string) {
	for name, service := range p.services {
		old, _ := p.Before.Services.Named(name)
		for _, last := range object.MountsOf(old.GetSpec().GetTask()) {
			next := unnamed.MountAt(service.Spec.GetTask(), last.Target)
			if !imagevolume.Is(name, last) || !imagevolume.Is(name, next) || next.Source == last.Source {
				continue
			}
			isCode := claims.IsCode(p.Before, name, last)
			for _, v := range x.Inventory(n.GetId()).GetReport().GetVolumes() {
				hasData := v.Written && !isCode || v.Record != nil || x.HasClaim(p.Before, v.Name)
				if imagevolume.IsDisposable(v.Name) && !hasData && imagevolume.Replaces(last, v.Name) && imagevolume.Replaces(next, v.Name) {
					obsolete = append(obsolete, v.Name)
				}
			}
		}
	}
	slices.Sort(obsolete)
	return obsolete
}
