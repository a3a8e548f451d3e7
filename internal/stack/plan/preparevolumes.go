package plan

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// PrepareVolumes has the nodes perform the carries of a predicted deployment, and delete the volumes of earlier builds
// (see obsoleteVolumes). It marks each named volume that has received files, in the request and in p.
//
// Call it before the deploy's first write to the store. If the deploy then fails, the old tasks still have their files. It
// is idempotent.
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
		// A swarmd of an earlier release cannot carry files. That blocks the deploy only if the node has detected writes
		// to the volume.
		isExcused := c.lossAccepted || model.KindOf(err) == model.Unimplemented && !c.hasWrites
		if isExcused {
			continue
		}
		kind, cause := "anonymous", err.Error()
		if imagevolume.IsOfReplica(c.name) {
			kind = "image"
			if predatesImageCarries(p.Before, c.node) {
				cause = "its swarmd is too old for that, so upgrade it with 'swarmctl cluster upgrade', and deploy again"
			}
		}
		return model.Errorf(model.Precondition, "nothing was deployed, because node %s has not given volume %s the files of the "+
			"%s volume at %.200s: %s; to deploy without them, add --accept-loss %s",
			state.NodeName(c.node), c.request.To, kind, c.target, cause, escape.Argument(c.lossName(c.service)))
	}
	x := claims.NewIndex(p.Before)
	for _, n := range x.NodesWithInventory(p.Before) {
		if obsolete := p.obsoleteVolumes(x, n); len(obsolete) > 0 {
			_ = s.prepareOn(ctx, n, &skep.NodePrepareVolumes{Obsolete: obsolete}) // the next change of those files tries again
		}
	}
	return nil
}

// markCarried labels the mount of a named volume that has received files, so that a rollback keeps the mount and with it
// the data. An image volume needs no label, because a rollback always keeps it.
func (p *Prediction) markCarried(c carry) {
	if c.named == nil || c.task == nil { // a service that comes from Compose has no earlier spec
		return
	}
	planned := p.services[store.NameOf(c.service)]
	planned.Spec = proto.CloneOf(planned.Spec) // it may be the stored one
	for _, m := range []*api.Mount{c.named, anonymous.MountAt(planned.Spec.Task, c.target)} {
		if imagevolume.IsOfReplica(c.name) {
			imagevolume.MarkCarriedFrom(m, c.name)
		} else {
			imagevolume.MarkCarried(m)
		}
	}
}

func (s *Planner) prepareOn(ctx context.Context, n *api.Node, request *skep.NodePrepareVolumes) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	message := &skep.ManagerMessage{Message: &skep.ManagerMessage_PrepareVolumes{PrepareVolumes: request}}
	_, err := s.Ask(ctx, pair.MachineOf(s.Store.Read().Nodes.Get, n), message)
	return err
}

// obsoleteVolumes returns the disposable volumes on n that can be deleted. For example, if build 3 replaces build 2 at
// /app/node_modules, the volume of build 1 is obsolete, and the volume of build 2 stays for a rollback.
//
// A volume with a claim or a record is kept. So is a volume that was written to, unless its path is marked as code: once
// the user has accepted the loss of lostProvisionalData for a path, later deploys delete what was written there.
func (p *Prediction) obsoleteVolumes(x *claims.Index, n *api.Node) (obsolete []string) {
	for name, service := range p.services {
		old, _ := p.Before.Services.Named(name)
		for _, last := range lookup.MountsOf(old.GetSpec().GetTask()) {
			next := anonymous.MountAt(service.Spec.GetTask(), last.Target)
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
