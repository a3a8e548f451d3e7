package stack

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/stack/revision"
	"skep/model"
	"skep/store"
)

// The limits of a StackRecord, in bytes.
const (
	maxRecordID = 64
	maxMessage  = 500
)

// history is the revisions of a stack in one snapshot.
type history struct {
	snapshot  *store.Snapshot
	stack     string
	revisions []*skep.StackRevision
	// present is the stack in the snapshot. It and drift are nil without the newest revision's content.
	present *skep.StackContent
	// drift leads from the newest revision to present.
	drift []*skep.StackChange
}

func readHistory(s *store.Snapshot, stack string, showEnv bool) history {
	h := history{snapshot: s, stack: stack, revisions: revision.List(s, stack)}
	newest := revision.Newest(h.revisions)
	recorded, err := revision.Content(s, stack, newest)
	if err != nil {
		return h // there is nothing to compare with
	}
	ordered := map[string]*skep.StackService{}
	for _, service := range recorded.Services {
		if v, exists := s.Services.Named(service.Spec.Annotations.Name); exists {
			ordered[store.NameOf(v)] = &skep.StackService{Spec: v.Spec, DependsOn: service.DependsOn}
		}
	}
	if h.present, err = capture(s, stack, ordered); err == nil {
		h.drift = compare(s, recorded, h.present, showEnv)
	}
	if newest.Outcome == skep.StackRevision_UNFINISHED {
		newest.Outcome = h.observedOutcome(recorded)
	}
	return h
}

// observedOutcome judges the newest revision by its services, for a client that did not wait.
func (h history) observedOutcome(recorded *skep.StackContent) skep.StackRevision_Outcome {
	outcome, began := skep.StackRevision_SUCCEEDED, revision.Newest(h.revisions).Time.AsTime()
	for _, c := range h.drift {
		replacesTasks := func(f *skep.FieldChange) bool { return sectionOf(f.Path) == sectionTask }
		if c.Action == skep.StackChange_UPDATE && slices.ContainsFunc(c.Fields, replacesTasks) {
			outcome = skep.StackRevision_UNFINISHED
		}
	}
	for _, service := range recorded.Services {
		v, exists := h.snapshot.Services.Named(service.Spec.Annotations.Name)
		if !exists {
			outcome = skep.StackRevision_UNFINISHED
			continue
		}
		status := convergence(h.snapshot, v)
		failed := status.State == skep.ServiceConvergence_FAILED ||
			status.Update.GetState() == api.UpdateStatus_ROLLBACK_COMPLETED
		if failed && !v.GetMeta().GetUpdatedAt().AsTime().Before(began) {
			return skep.StackRevision_FAILED
		}
		if status.State != skep.ServiceConvergence_CONVERGED {
			outcome = skep.StackRevision_UNFINISHED
		}
	}
	return outcome
}

// noteDrift warns where a plan changes a service that another client has changed.
func (h history) noteDrift(plan *skep.StackPlan) {
	newest := revision.Newest(h.revisions)
	if newest.GetOutcome() != skep.StackRevision_SUCCEEDED {
		return
	}
	drift := map[string]*skep.StackChange{}
	for _, c := range h.drift {
		drift[c.Kind+" "+c.Name] = c
	}
	for _, c := range plan.Changes {
		d := drift[c.Kind+" "+c.Name]
		var paths []string
		for _, f := range d.GetFields() {
			if slices.ContainsFunc(c.Fields, func(planned *skep.FieldChange) bool { return planned.Path == f.Path }) {
				paths = append(paths, f.Path)
			}
		}
		what := "changed " + strings.Join(paths, ", ")
		switch {
		case d.GetAction() == skep.StackChange_UPDATE && len(paths) > 0:
		case d.GetAction() == skep.StackChange_CREATE && c.Action == skep.StackChange_REMOVE:
			what = "created it"
		case d.GetAction() == skep.StackChange_REMOVE && c.Action == skep.StackChange_CREATE:
			what = "removed it"
		default:
			continue
		}
		c.Warnings = append(c.Warnings, fmt.Sprintf("another client %s after revision %d", what, newest.Number))
	}
}

// find returns the index of a revision.
func (h history) find(number uint64) (int, error) {
	if len(h.revisions) == 0 {
		return 0, h.errNone()
	}
	i := slices.IndexFunc(h.revisions, func(r *skep.StackRevision) bool { return r.Number == number })
	if i < 0 {
		return 0, model.Errorf(model.NotFound, "stack %.80q has no revision %d: it keeps %d to %d",
			h.stack, number, h.revisions[0].Number, revision.Newest(h.revisions).Number)
	}
	return i, nil
}

func (h history) errNone() error {
	return model.Errorf(model.NotFound,
		"stack %.80q has no revisions: only 'swarmctl stack deploy' records them", h.stack)
}

// lastGood returns the last revision that succeeded before the newest, or nil. It skips one without
// services, which the undoing of a first deployment leaves.
func (h history) lastGood() *skep.StackRevision {
	for i := len(h.revisions) - 2; i >= 0; i-- {
		if h.revisions[i].Outcome != skep.StackRevision_SUCCEEDED {
			continue
		}
		content, err := revision.Content(h.snapshot, h.stack, h.revisions[i])
		if err != nil || len(content.Services) > 0 {
			return h.revisions[i]
		}
	}
	return nil
}

// target returns the revision that a request selects. If it selects the present state, the revision
// is the one that equals it, or nil.
func (h history) target(r *skep.ReadStackRevisionRequest) (_ *skep.StackRevision, present bool, _ error) {
	newest, good := revision.Newest(h.revisions), h.lastGood()
	switch {
	case h.stack == "":
		return nil, false, model.Errorf(model.Invalid, "the name of the stack is empty")
	case r.GetUndoNext() && good != nil && newest.Outcome != skep.StackRevision_SUCCEEDED:
		return good, false, nil
	case r.GetUndoNext() && h.present != nil && len(h.drift) == 0:
		return newest, true, nil
	case r.GetUndoNext():
		return nil, true, nil
	case r.GetNumber() != 0 || newest == nil:
		i, err := h.find(r.GetNumber())
		if err != nil {
			return nil, false, err
		}
		return h.revisions[i], false, nil
	case good == nil:
		return nil, false, model.Errorf(model.Precondition,
			"no revision of stack %.80q before %d has succeeded; choose one from 'swarmctl stack history' with --to",
			h.stack, newest.Number)
	}
	return good, false, nil
}

// record stores the stack that r will leave as a revision, if r changes anything. It returns the number
// of the revision whose outcome the client reports, or 0.
func (s *Server) record(ctx context.Context, r *request) (uint64, error) {
	name, record := r.options.Name, r.options.Record
	if record.Id == "" || len(record.Id) > maxRecordID {
		return 0, model.Errorf(model.Invalid, "the record needs an ID of at most %d bytes", maxRecordID)
	}
	if len(record.Message) > maxMessage {
		return 0, model.Errorf(model.Invalid, "the message is longer than %d bytes; shorten it", maxMessage)
	}
	h := readHistory(s.Store.Read(), name, false)
	newest := revision.Newest(h.revisions)
	if newest.GetRecordId() == record.Id {
		if _, err := revision.Content(h.snapshot, name, newest); err == nil || newest.Size == 0 {
			return newest.Number, nil
		}
	}
	whole := *r
	whole.options = proto.CloneOf(r.options)
	whole.options.Revisions = nil // Apply checks them
	p, err := s.predict(ctx, &whole)
	switch {
	case err != nil:
		return 0, err
	case len(p.plan.Problems) > 0:
		first := p.plan.Problems[0]
		return 0, model.Errorf(model.Invalid, "%s %.80s: %s", first.Kind, first.Name, first.Message)
	case slices.ContainsFunc(p.plan.Changes, makesRevision):
	case r.options.Rollback && len(h.drift) > 0: // the services have rolled back by themselves
	case newest.GetOutcome() == skep.StackRevision_SUCCEEDED, len(h.drift) > 0:
		return 0, nil
	default:
		return newest.GetNumber(), nil // the deployment is another attempt at it
	}
	content, err := capture(p.after, name, p.services)
	if err == nil && newest != nil { // an observed outcome cannot be seen any more after this deployment
		err = revision.SetOutcome(ctx, s.Store, name, newest.Number, newest.Outcome)
	}
	if err != nil {
		return 0, err
	}
	added := &skep.StackRevision{
		Time: timestamppb.New(s.Now()), Message: record.Message, RecordId: record.Id,
		Rollback: r.options.Rollback, Restores: record.Restores,
	}
	if caller := access.From(ctx); caller != nil {
		added.User = caller.Name
	}
	err = revision.Add(ctx, s.Store, name, added, content)
	return added.Number, err
}

// makesRevision reports whether a change alters what a revision describes. A registry login does not.
func makesRevision(c *skep.StackChange) bool {
	onlyLogin := len(c.Fields) == 1 && c.Fields[0].Path == credentialsPath
	return isChange(c) && !onlyLogin
}
