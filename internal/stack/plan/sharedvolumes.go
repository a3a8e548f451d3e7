package plan

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/health/explain"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// storeDeployRecord stores the record of a running deploy in the fork, as the leader will. The scheduler learns from the
// record which services are going to share a volume, and so must run on the same node.
func (d *dryDeployment) storeDeployRecord(now time.Time) error {
	if !slices.ContainsFunc(d.Specs(), state.IsProject) {
		return nil
	}
	ctx := context.Background() // the caller's rights do not apply to the leader's records
	d.DeployID = "planned"
	record := &skep.StackDeploy{Id: d.DeployID, Stack: d.Options.Name, Phase: skep.StackDeploy_WRITING, StartedAt: timestamppb.New(now)}
	services := slices.DeleteFunc(slices.Clone(d.Parts), func(part *skep.StackPart) bool { return part.GetService() == nil })
	if err := collection.PutDeployFiles(ctx, d.sim.Store, record, services); err != nil {
		return err
	}
	return d.sim.Store.Update(ctx, func(tx *store.Tx) error { return collection.Deploys().Put(tx, record) })
}

// splitWarnings returns advice if a task of svc cannot be placed because its volumes are on two nodes. The plan must give
// this advice: after the failed update or its undo, no pending task is left for "swarmctl cluster health" to explain.
func (s *simulation) splitWarnings(svc *api.Service) []string {
	after := s.Store.Read()
	for _, id := range slices.Sorted(maps.Keys(s.Unplaced(svc.Id))) {
		t, _ := after.Tasks.Get(id)
		homes := s.index().Homes(after, t)
		for _, h := range homes {
			if !h.Held || h.NodeID() == homes[0].NodeID() {
				continue
			}
			if steps := explain.HowToUnite(s.Before, homes[0].Claim, h.Claim); steps != "" {
				return []string{"to bring its volumes to one node, " + steps}
			}
		}
	}
	return nil
}

// addedWriters returns a loss for each volume or data folder to which svc begins to write with the same program and target
// path as a service of another stack. For example, two stacks run Postgres on one external volume. A tool that backs the
// volume up has another image, and is no loss.
func (d *dryDeployment) addedWriters(old, svc *api.Service) []loss {
	var losses []loss
	for _, m := range writtenData(svc) {
		var others []string
		for other := range d.sim.Before.Services.All() {
			foreign := claims.StackOf(other) != d.Options.Name && !state.IsOneOff(other.Spec)
			if foreign && d.writeAlike(svc, other, m) && !d.writeAlike(old, other, m) {
				others = append(others, store.NameOf(other))
			}
		}
		if len(others) == 0 {
			continue
		}
		other := "service " + slices.Min(others)
		if d.restricted {
			other = "a service of another stack"
		}
		losses = append(losses, loss{name: d.Options.Name + ":" + m.Source, text: fmt.Sprintf(
			"it would write to %.200s, as %s does with the same image and path, and two writers can destroy the data; "+
				"give it another name in this stack, or remove the other service first", claims.DataName(m.Source), other)})
	}
	return losses
}

// writtenData returns the mounts through which svc writes to a named volume or a data folder.
func writtenData(svc *api.Service) (mounts []*api.Mount) {
	for _, m := range lookup.MountsOf(svc.GetSpec().GetTask()) {
		isData := isNamedVolume(m) || m.Type == api.Mount_BIND && claims.Listed(svc, m.Source)
		if isData && !m.Readonly && !strings.Contains(m.Source, "{{") {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// writeAlike reports whether two services run the same program with the writable mount m, on the same data. svc may be nil.
func (d *dryDeployment) writeAlike(svc, other *api.Service, m *api.Mount) bool {
	mounts := func(s *api.Service) bool {
		return slices.ContainsFunc(lookup.MountsOf(s.GetSpec().GetTask()), func(o *api.Mount) bool {
			return o.Source == m.Source && path.Clean(o.Target) == path.Clean(m.Target) && !o.Readonly
		})
	}
	if !mounts(svc) || !mounts(other) || !runSameProgram(svc, other) {
		return false
	}
	if m.Type != api.Mount_BIND && !claims.IsLocalVolume(m) {
		return true
	}
	for n := range d.sim.Before.Nodes.All() {
		if model.MeetsConstraints(n, svc.Spec.Task.Placement) && model.MeetsConstraints(n, other.Spec.Task.Placement) {
			return true
		}
	}
	return false
}

// runSameProgram compares the images of two services. Within a stack, the name of a built image changes with its service's.
func runSameProgram(a, b *api.Service) bool {
	bothBuilt := state.UsesShippedImage(a.Spec.Task) && state.UsesShippedImage(b.Spec.Task)
	if bothBuilt && claims.StackOf(a) == claims.StackOf(b) {
		return true
	}
	return programOf(a) == programOf(b)
}

// programOf returns the repository of a service's image. A shipped image has another repository in each stack, so for such
// an image the result is the service's name without the stack's name.
func programOf(svc *api.Service) string {
	if state.UsesShippedImage(svc.Spec.Task) {
		return strings.TrimPrefix(store.NameOf(svc), claims.StackOf(svc))
	}
	return repositoryOf(svc.Spec)
}
