package history

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/service/depends"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// The limits of a StackRecord, in bytes.
const (
	maxRecordID = 64
	maxMessage  = 500
)

// CheckRecord rejects a record that a revision cannot hold.
func CheckRecord(record *skep.StackRecord) error {
	if record.GetId() == "" || len(record.Id) > maxRecordID {
		return model.Errorf(model.Invalid, "the record needs an ID of at most %d bytes", maxRecordID)
	}
	if len(record.Message) > maxMessage {
		return model.Errorf(model.Invalid, "the message is longer than %d bytes; shorten it", maxMessage)
	}
	return nil
}

// Planned is a stack as a deploy is going to leave it.
type Planned struct {
	Options *skep.StackOptions
	Changes []*skep.StackChange
	// After is the predicted state. Services holds the declared services with their specs as written, by name.
	After    *store.Snapshot
	Services map[string]*skep.StackService
	// Always asks for a revision even if nothing changes.
	Always bool
}

// Add stores a revision if it changes anything. It returns the number of the revision that gets the deploy's
// outcome, or 0.
func Add(ctx context.Context, in *store.Store, next Planned, now time.Time) (uint64, error) {
	options, always := next.Options, next.Always
	name, record := options.Name, options.Record
	h := readHistory(in.Read(), name, false)
	newest := revision.Newest(h.revisions)
	if newest.GetRecordId() == record.Id {
		if _, err := revision.Content(h.snapshot, name, newest); err == nil || newest.Size == 0 {
			return newest.Number, nil
		}
		always = true
	}
	// Health warns of a rollback until a deploy follows it, and files that were reverted change nothing.
	acceptsRollback := !options.Rollback && h.endsWithRollback()
	switch {
	case always, acceptsRollback, !options.Rollback && h.acceptsImage(next), slices.ContainsFunc(next.Changes, deploy.Changes):
	case options.Rollback && len(h.drift) > 0: // the services have rolled back by themselves
	case newest.GetOutcome() == skep.StackRevision_SUCCEEDED, len(h.drift) > 0, isRunning(h.snapshot, name, newest.GetNumber()):
		return 0, nil
	default:
		return newest.GetNumber(), nil // the deployment is another attempt at it
	}
	content, err := capture(next.After, name, next.Services)
	if err == nil && newest != nil { // an observed outcome cannot be seen any more after this deployment
		err = in.Update(ctx, func(tx *store.Tx) error {
			if newest.Outcome == skep.StackRevision_UNFINISHED {
				return nil
			}
			return revision.SetOutcome(tx, name, newest.Number, newest.Outcome)
		})
	}
	if err != nil {
		return 0, err
	}
	if err := h.noteUnpinnedImages(ctx, in); err != nil {
		return 0, err
	}
	if options.Rollback || len(options.InactiveServices) > 0 {
		h.keepOrder(content, next.Services, options.InactiveServices)
	}
	added := &skep.StackRevision{
		Time: timestamppb.New(now), Message: record.Message, RecordId: record.Id,
		Rollback: options.Rollback, Restores: record.Restores, Idle: record.Idle,
	}
	if caller := rights.From(ctx); caller != nil {
		added.User = caller.Name
	}
	for _, service := range next.Services {
		revision.NoteImage(added, service)
	}
	err = revision.Add(ctx, in, name, added, content)
	return added.Number, err
}

// keepOrder gives the services that a deploy does not write the dependencies that they have now, unless those would
// form a cycle with the new ones. An inactive service is still in the files, so it stays a dependency even if it does not exist.
func (h history) keepOrder(content *skep.StackContent, written map[string]*skep.StackService, inactive []string) {
	order := depends.Graph{}
	for name, service := range written {
		order[name] = service.DependsOn
	}
	for _, service := range h.present.GetServices() {
		name := service.Spec.Annotations.Name
		outdated := func(d *skep.StackDependency) bool {
			isGone := indexOfService(content, d.Service) < 0 && !slices.Contains(inactive, d.Service)
			return isGone || slices.Contains(order.WithDependencies([]string{d.Service}), name)
		}
		if i := indexOfService(content, name); i >= 0 && written[name] == nil {
			order[name] = slices.DeleteFunc(slices.Clone(service.DependsOn), outdated)
			content.Services[i].DependsOn = order[name]
		}
	}
}

// endsWithRollback reports whether the stack, or one of its services, has been rolled back after a failure, and has not
// been deployed since.
func (h history) endsWithRollback() bool {
	rolledBack := func(v *api.Service) bool { return revision.RolledBackSince(h.snapshot, h.stack, v) }
	return revision.Undone(h.revisions) != nil || slices.ContainsFunc(lookup.ServicesOf(h.snapshot, h.stack), rolledBack)
}

// acceptsImage reports whether a deploy keeps an image that a service has got without one. Until a revision has that image,
// no backup counts as one of the stack's revisions.
func (h history) acceptsImage(next Planned) bool {
	isImage := func(f *skep.FieldChange) bool { return f.Path == "image" }
	return slices.ContainsFunc(h.drift, func(c *skep.StackChange) bool {
		return c.Action == skep.StackChange_UPDATE && next.Services[c.Name] != nil && slices.ContainsFunc(c.Fields, isImage)
	})
}
