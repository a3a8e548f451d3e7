package csi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"skep/api"
	"skep/model"
	"skep/plugin"
	"skep/store"
	"skep/store/loop"
)

// syncEffect calls the driver until a volume has no steps due.
type syncEffect struct {
	drivers plugin.Finder
	volume  string
	steps   string // fingerprint of the steps due when the effect was requested
}

// Key implements loop.Effect. It serializes the calls for a volume.
func (e syncEffect) Key() (target, action string) { return "volume/" + e.volume, e.steps }

// Do runs all due steps. A failed step does not block the others. Its error is stored in the volume
// and returned.
func (e syncEffect) Do(ctx context.Context, s *store.Store) error {
	var failed []step
	var errs []error
	for {
		snapshot := s.Read()
		v, ok := snapshot.Volumes.Get(e.volume)
		if !ok {
			return nil
		}
		steps := slices.DeleteFunc(due(v), func(d step) bool { return slices.Contains(failed, d) })
		if len(steps) == 0 {
			return joinErrors(errs)
		}
		write, err := e.run(ctx, snapshot, v, steps[0])
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			failed, errs = append(failed, steps[0]), append(errs, err)
			write = recordError(steps[0], err)
		}
		if err := e.write(ctx, s, steps[0], write); err != nil {
			return err
		}
	}
}

// joinErrors joins the errors of failed steps, and slows down retries if all are refusals.
func joinErrors(errs []error) error {
	err := errors.Join(errs...)
	if err == nil || slices.ContainsFunc(errs, func(err error) bool { return !plugin.IsRefusal(err) }) {
		return err
	}
	return fmt.Errorf("%w: %w", loop.ErrRefused, err)
}

// outcome applies the result of a step to a volume. It returns nil to delete the volume.
type outcome func(*store.Snapshot, *api.Volume) *api.Volume

// write stores an outcome if its step is still due. The result of a create is stored even if the volume
// was removed meanwhile, because deleting it needs the driver's ID.
func (e syncEffect) write(ctx context.Context, s *store.Store, done step, apply outcome) error {
	return s.Update(ctx, func(tx *store.Tx) error {
		prev, ok := tx.Volumes.Get(e.volume)
		isCreate := done.op == create && prev.GetVolumeInfo() == nil
		if !ok || !isCreate && !slices.Contains(due(prev), done) {
			return nil
		}
		switch cur := apply(tx.Snapshot, prev); cur {
		case nil:
			return tx.Delete(prev)
		case prev:
			return nil
		default:
			return tx.Update(cur)
		}
	})
}

// recordError stores err in the publish status of the step's node.
func recordError(done step, err error) outcome {
	return func(_ *store.Snapshot, v *api.Volume) *api.Volume {
		p := &api.VolumePublishStatus{}
		if prev := model.PublishedTo(v, done.node); prev != nil {
			p = model.Shallow(prev)
		}
		if p.GetMessage() == err.Error() {
			return v
		}
		p.Message = err.Error()
		if done.op == remove {
			p.State = api.VolumePublishStatus_PENDING_UNPUBLISH
		}
		return model.WithPublished(v, done.node, p)
	}
}

// run performs one step.
func (e syncEffect) run(ctx context.Context, s *store.Snapshot, v *api.Volume, next step) (outcome, error) {
	id, known := model.PublishedTo(v, next.node).GetPublishContext()[model.CSINodeIDKey]
	switch {
	case next.op == remove && v.GetVolumeInfo() == nil && !known:
		return removed, nil // CreateVolume was never sent, so the driver is not needed
	case next.op == detach && !known:
		return detached(next.node), nil // ControllerPublishVolume was never sent
	case next.op == attach && !known:
		return nil, model.Errorf(model.Precondition,
			"driver %s does not run on the node; start it there, with its socket in --plugin-dir",
			v.GetSpec().GetDriver().GetName())
	}
	secrets, err := secretsOf(s, v)
	if err != nil {
		return nil, err
	}
	driver, err := e.drivers.Driver(ctx, v.GetSpec().GetDriver().GetName())
	if err != nil {
		return nil, err
	}
	defer driver.Close()
	switch next.op {
	case create:
		if !known {
			return createRequested(v), nil
		}
		info, err := driver.Create(ctx, v.GetSpec(), secrets)
		return created(info), err
	case attach:
		reply, err := driver.Attach(ctx, v, id, secrets)
		return attached(next.node, id, reply), err
	case detach:
		return detached(next.node), driver.Detach(ctx, v, id, secrets)
	}
	if v.GetVolumeInfo() == nil {
		// The reply to CreateVolume may have been lost. Repeat the call to learn the volume's ID.
		info, err := driver.Create(ctx, v.GetSpec(), secrets)
		if err != nil && model.KindOf(err) != model.Unavailable {
			return removed, nil
		}
		if err != nil {
			return nil, err
		}
		v = model.Shallow(v)
		v.VolumeInfo = info
	}
	return removed, driver.Delete(ctx, v, secrets)
}

// createRequested records that CreateVolume is about to be sent.
func createRequested(v *api.Volume) outcome {
	publishContext := map[string]string{model.CSINodeIDKey: v.GetSpec().GetDriver().GetName()}
	return func(_ *store.Snapshot, v *api.Volume) *api.Volume {
		return model.WithPublished(v, "", &api.VolumePublishStatus{PublishContext: publishContext})
	}
}

func removed(*store.Snapshot, *api.Volume) *api.Volume { return nil }

func created(info *api.VolumeInfo) outcome {
	return func(_ *store.Snapshot, v *api.Volume) *api.Volume {
		v = model.WithPublished(v, "", nil)
		v.VolumeInfo = info
		return v
	}
}

func attached(node, id string, reply map[string]string) outcome {
	return func(_ *store.Snapshot, v *api.Volume) *api.Volume {
		publishContext := map[string]string{}
		maps.Copy(publishContext, reply)
		publishContext[model.CSINodeIDKey] = id // overrides a driver key of the same name
		return model.WithPublished(v, node, &api.VolumePublishStatus{
			NodeId: node, State: api.VolumePublishStatus_PUBLISHED, PublishContext: publishContext,
		})
	}
}

// detached removes the node's status, or requests a new publish if a task there needs the volume again.
func detached(node string) outcome {
	return func(s *store.Snapshot, v *api.Volume) *api.Volume {
		if on, _ := s.Nodes.Get(node); !model.NodeLost(on) && used(s, v, node) {
			return model.WithPublished(v, node, &api.VolumePublishStatus{NodeId: node})
		}
		return model.WithPublished(v, node, nil)
	}
}

func secretsOf(s *store.Snapshot, v *api.Volume) (plugin.Secrets, error) {
	secrets := plugin.Secrets{}
	for _, r := range v.GetSpec().GetSecrets() {
		secret, ok := s.Secrets.Get(r.GetSecret())
		if !ok {
			return nil, model.Errorf(model.Precondition,
				"secret %s, which driver %s needs for the volume as its %s, was removed; create a new volume with an existing secret",
				r.GetSecret(), v.GetSpec().GetDriver().GetName(), r.GetKey())
		}
		secrets[r.GetKey()] = string(secret.GetSpec().GetData())
	}
	return secrets, nil
}
