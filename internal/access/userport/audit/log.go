package audit

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/collection"
)

const (
	// maxEntries bounds the changes and sessions, maxAccesses the accesses, and maxDenials the denials.
	maxEntries, maxAccesses, maxDenials = 10_000, 5_000, 1_000
	// maxText limits each text of an entry, in bytes.
	maxText = 512
)

// Log is the audit log as one manager sees it. It implements skep.v1.Audit.
type Log struct {
	skep.UnimplementedAuditServer
	store                      *store.Store
	leadership                 rpc.Leadership
	log                        *slog.Logger
	entries, accesses, denials ring
	backlog                    backlog
	// The denials of a user, the identical accesses of a user, and the attempts of a user on one object.
	denialRate, accessRate, attemptRate throttle
}

// New returns the log in s. The caller must also call Run.
func New(s *store.Store, leadership rpc.Leadership, log *slog.Logger) *Log {
	return &Log{
		store: s, leadership: leadership, log: log,
		entries:     ring{kind: state.AuditKind, size: maxEntries},
		denials:     ring{kind: state.AuditDenialKind, size: maxDenials},
		accesses:    ring{kind: state.AuditAccessKind, size: maxAccesses},
		backlog:     backlog{added: make(chan struct{}, 1)},
		denialRate:  throttle{burst: denialBurst, interval: denialInterval},
		accessRate:  throttle{burst: accessBurst, interval: accessInterval},
		attemptRate: throttle{burst: 1, interval: denialInterval}, // one lookup takes several requests
	}
}

// Session records that the caller in ctx opens a session in a task. The session must not start if this
// fails.
func (l *Log) Session(ctx context.Context, action, target, detail string) error {
	e := newEntry(ctx, skep.AuditEntry_SESSION, action)
	e.Detail = clip(strings.TrimSuffix(target+": "+detail, ": "))
	if err := l.submit(context.Background(), e); err != nil {
		return model.Errorf(model.Unavailable, "the session cannot be recorded in the audit log: %w", err)
	}
	return nil
}

// Denied records that the caller in ctx was refused.
func (l *Log) Denied(ctx context.Context, action string, reason error) {
	e := newEntry(ctx, skep.AuditEntry_DENIAL, action)
	var admitted bool
	if e.Omitted, admitted = l.denialRate.admit(userOf(e), time.Now()); !admitted {
		return
	}
	e.Detail = clip(reason.Error())
	if err := l.submit(context.Background(), e); err != nil {
		l.log.WarnContext(ctx, "failed to record a denial in the audit log", slog.String("user", e.User),
			slog.String("action", e.Action), slog.Any("error", err))
	}
}

// Accessed records that the caller in ctx gets a credential, or acts on something other than the swarm's
// objects. The request goes on even if the log cannot be written.
func (l *Log) Accessed(ctx context.Context, action, detail string) {
	e := newEntry(ctx, skep.AuditEntry_ACCESS, action)
	e.Detail = clip(detail)
	var admitted bool
	if e.Omitted, admitted = l.accessRate.admit(userOf(e)+e.Action+" "+e.Detail, time.Now()); admitted {
		l.record(ctx, e)
	}
}

// attempted records that the caller in ctx asked for a target that is hidden from it. It does not wait for
// the write, because the delay would tell the caller that the target exists.
func (l *Log) attempted(ctx context.Context, action, target string) {
	e := newEntry(ctx, skep.AuditEntry_DENIAL, action)
	e.Detail = clip(target + " is outside the user's stacks, and was reported as not found")
	_, admitted := l.attemptRate.admit(userOf(e)+e.Detail, time.Now())
	if admitted {
		e.Omitted, admitted = l.denialRate.admit(userOf(e), time.Now())
	}
	if admitted {
		l.backlog.add(e)
	}
}

func userOf(e *skep.AuditEntry) string { return e.UserId + "/" + e.User + "/" }

func newEntry(ctx context.Context, t skep.AuditEntry_Type, action string) *skep.AuditEntry {
	e := &skep.AuditEntry{Type: t, User: "node", Action: clip(shortMethod(action))}
	if caller := rights.From(ctx); caller != nil {
		e.User, e.UserId = clip(caller.Name), clip(caller.UserID)
	}
	return e
}

// shortMethod turns "/skep.v1.Stacks/Apply" into "Stacks/Apply", and keeps any other action.
func shortMethod(action string) string {
	if !strings.HasPrefix(action, "/") {
		return action
	}
	return action[strings.LastIndexByte(action, '.')+1:]
}

func clip(text string) string {
	if len(text) > maxText {
		text = text[:maxText] + "…"
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

// submit has the leader store e. ctx must not be that of a request, so that the caller's rights do
// not apply to the write and the caller cannot cancel it.
func (l *Log) submit(ctx context.Context, e *skep.AuditEntry) error {
	ctx, cancel := context.WithTimeout(ctx, rpc.LeaderWait)
	defer cancel()
	request := &skep.RecordAuditEntryRequest{Entry: e}
	leader, _ := l.leadership.Leader()
	if leader.Self || leader.Addr == "" { // without a leader, the store explains the failure
		_, err := l.RecordEntry(ctx, request)
		return err
	}
	conn, err := l.leadership.Connect(leader)
	if err != nil {
		return err
	}
	_, err = skep.NewAuditClient(conn).RecordEntry(ctx, request)
	return err
}

// RecordEntry stores a denial, a session or an access.
func (l *Log) RecordEntry(
	ctx context.Context, r *skep.RecordAuditEntryRequest,
) (*skep.RecordAuditEntryResponse, error) {
	if rights.From(ctx) != nil {
		return nil, model.Errorf(model.Denied, "only managers write to the audit log")
	}
	target := &l.entries
	switch r.GetEntry().GetType() {
	case skep.AuditEntry_DENIAL:
		target = &l.denials
	case skep.AuditEntry_ACCESS:
		target = &l.accesses
	case skep.AuditEntry_SESSION:
	default:
		return nil, model.Errorf(model.Invalid, "the entry must be a denial, a session or an access")
	}
	err := l.store.Update(ctx, func(tx *store.Tx) error { return target.add(tx, r.GetEntry()) })
	if err != nil {
		return nil, err
	}
	return &skep.RecordAuditEntryResponse{}, nil
}

// ListEntries returns the log, oldest first.
func (l *Log) ListEntries(_ context.Context, r *skep.ListAuditEntriesRequest) (*skep.ListAuditEntriesResponse, error) {
	s := l.store.Read()
	var stored []*api.Resource
	for _, kind := range []string{l.entries.kind, l.accesses.kind, l.denials.kind} {
		stored = slices.AppendSeq(stored, s.ResourcesOf(kind))
	}
	// Versions give the true order even if the leaders' clocks differ.
	slices.SortFunc(stored, func(a, b *api.Resource) int {
		return cmp.Compare(a.GetMeta().GetVersion().GetIndex(), b.GetMeta().GetVersion().GetIndex())
	})
	response := &skep.ListAuditEntriesResponse{}
	for _, resource := range stored {
		if e, ok := state.AuditEntryOf(resource); ok && !e.GetTime().AsTime().Before(r.GetSince().AsTime()) {
			response.Entries = append(response.Entries, e)
		}
	}
	return response, nil
}

// ring is a sequence of entries that keeps the last size of them.
type ring struct {
	kind string
	size int64
	// last is the number of the newest entry, unless another leader has written since or a transaction
	// was lost. The store's lock guards it.
	last int64
}

func (r *ring) add(tx *store.Tx, e *skep.AuditEntry) error {
	if !r.has(tx, r.last) || r.has(tx, r.last+1) {
		r.last = 0
		for resource := range tx.ResourcesOf(r.kind) {
			r.last = max(r.last, state.AuditNumber(resource))
		}
	}
	r.last++
	if e.Time == nil {
		e.Time = timestamppb.New(tx.Now())
	}
	resource, err := state.AuditResource(r.kind, r.last, e)
	if err != nil {
		return err
	}
	if err := collection.Put(tx, resource); err != nil || !r.has(tx, r.last-r.size) {
		return err
	}
	return tx.Remove(store.KindResource, state.AuditID(r.kind, r.last-r.size))
}

func (r *ring) has(tx *store.Tx, number int64) bool {
	_, ok := tx.Resources.Get(state.AuditID(r.kind, number))
	return ok
}
