package backupchoice_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/stack/history"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

const shopServices = "db a data SHOP; web a files SHOP"

// revisionStream keeps the number of the revision that ReadRevision sends.
type revisionStream struct {
	grpc.ServerStream
	number uint64
}

func (s *revisionStream) Send(part *skep.StackPart) error {
	if options := part.GetOptions(); options != nil {
		s.number = options.Record.Restores
	}
	return nil
}

// request returns what swarmctl asks the leader for a --to, which may be 0. It is nil if there is no such revision.
func (p *past) request(to uint64, withData bool) *skep.PlanDataRollbackRequest {
	server, stream := &history.Server{Store: p.Store, Now: p.now.UTC}, &revisionStream{}
	if err := server.ReadRevision(&skep.ReadStackRevisionRequest{Stack: "shop", Number: to, WithData: withData}, stream); err != nil {
		return nil
	}
	return &skep.PlanDataRollbackRequest{Revision: stream.number, DefaultRevision: to == 0}
}

// asInRelease11 leaves only what release 0.11.0 knows of a rollback with data whose restores have expired.
func (p *past) asInRelease11() {
	p.expireRestore()
	p.Do(func(tx *store.Tx) error {
		stored, _ := collection.StackHistories().Get(tx.Snapshot, state.StackHistoryID("shop"))
		stored.DataReturns = nil
		for _, r := range stored.Revisions {
			r.WithData = false
		}
		return collection.StackHistories().Put(tx, stored)
	})
}

func TestDefault(t *testing.T) {
	t.Parallel()
	const (
		updated      = "deploy v1; backup update; deploy v2; "
		rolledBack   = updated + "backup; restore 1 1 v1"
		updatedAgain = rolledBack + "; backup; backup update; deploy v2; deploy v2+a"
		nineSmall    = "deploy v2+a; deploy v2+b; deploy v2+c; deploy v2+d; deploy v2+e; deploy v2+f; deploy v2+g; deploy v2+h; deploy v2+i"
		skipped      = "deploy v1; backup update; deploy v3 failed; undo 1 v1; deploy v2; backup update; "
		takesBack    = "add '--to 1 --snapshot r1-data' (2020-01-01 02:00 UTC; it takes the last update back)"
	)
	for name, c := range map[string]struct {
		events   string
		arrange  func(*past)
		to       uint64
		snapshot string
		// want is the run that is restored, or "" for a refusal.
		want        string
		says, lacks string
	}{
		"an update":                        {events: updated + "backup", want: "r1", lacks: "No image"},
		"a discarded backup":               {events: updatedAgain, says: "has discarded. To choose a backup, add '--to 3 --snapshot r4-data'"},
		"a discarded one, with --to":       {events: updatedAgain, to: 4, says: "has discarded"},
		"discarded by release 0.11.0":      {events: updatedAgain, arrange: (*past).asInRelease11, says: "has discarded"},
		"a discarded one, with --snapshot": {events: updatedAgain, snapshot: "r2", want: "r2", says: "has discarded"},
		"the rollback was taken back":      {events: rolledBack + "; take-back; undo 2 v2; deploy v2+a", want: "r2"},
		"what the taking back discards":    {events: rolledBack + "; backup; take-back; undo 2 v2", to: 1, says: "has discarded"},
		"discarded before another restore": {events: rolledBack + "; backup; deploy v3; restore 3 3 v1; deploy v2; deploy v2+a", says: "has discarded"},

		"forward again":             {events: updated + "undo 1 v1 failed; undo 2 v2; backup", says: takesBack},
		"forward with the files":    {events: updated + "undo 1 v1 failed; deploy v2; backup", says: takesBack},
		"forward, by an undo":       {events: updated + "deploy v1 failed; undo 2 v2; backup", says: takesBack},
		"forward, with --to":        {events: updated + "undo 1 v1 failed; undo 2 v2; backup", to: 2, want: "r2", says: "--to 1 --snapshot r1-data shop'"},
		"forward to other settings": {events: "deploy v1; deploy v1+a; undo 1 v1 failed; undo 2 v1+a; backup", says: "has gone forward"},

		"twice":                    {events: rolledBack, says: "already been rolled back with its data, in revision 3"},
		"twice, in release 0.11.0": {events: rolledBack, arrange: (*past).asInRelease11, says: "add '--to 2 --snapshot r2-data'"},
		"twice, with --to":         {events: rolledBack, to: 1, want: "r1"},
		"twice, with --snapshot":   {events: rolledBack, snapshot: "r1", want: "r1"},
		"the first one has failed": {events: rolledBack + " failed", want: "r1"},
		"after an undo":            {events: "deploy v0; backup; deploy v1; backup; deploy v2 failed; undo 2 v1", want: "r2", says: "keeps v1.", lacks: "last update"},
		"after a plain rollback":   {events: updated + "undo 1 v1", want: "r1"},
		"the update fails again":   {events: rolledBack + "; deploy v1+a; backup; deploy v2 failed; undo 4 v1+a", want: "r3"},

		"a skipped version, and an undo":    {events: skipped + "deploy v3 failed; undo 4 v2 failed", want: "r2"},
		"a skipped version, and a rollback": {events: skipped + "deploy v3; undo 4 v2", want: "r2"},
		"a skipped version, and a setting":  {events: skipped + "deploy v3; backup; deploy v3+a", want: "r3", says: "--to 4 --snapshot r2-data shop'"},

		"forward to a failed version":   {events: "deploy v1; backup update; deploy v2 failed; undo 1 v1 failed; undo 2 v2; backup", says: takesBack},
		"forward from a failed version": {events: "deploy v1 failed; deploy v2; undo 1 v1 failed; undo 2 v2; backup", says: "has gone forward"},

		"nine small deploys":           {events: updated + strings.Repeat("backup; ", 6) + nineSmall, says: takesBack},
		"nine small deploys, and --to": {events: updated + nineSmall, to: 1, want: "r1"},
		"a backup without a revision":  {events: "deploy v1; backup; deploy v2; " + nineSmall, says: "lists 1 more", lacks: "--snapshot"},
		"an old revision of the same":  {events: updated + nineSmall + "; deploy v1; deploy v3", says: "'--to 1 --snapshot r1-data'"},
		"a small deploy": {
			events: updated + "backup; deploy v2+a", want: "r2",
			says: "No image changes: the stack keeps v2.\nTo take the last update back instead, with the data of 2020-01-01 02:00 UTC, " +
				"run 'swarmctl stack rollback --with-data --to 1 --snapshot r1-data shop'.",
		},
	} {
		p := newPast(t, shopServices, c.events)
		if c.arrange != nil {
			c.arrange(p)
		}
		r := p.request(c.to, true)
		if r.Snapshot = c.snapshot; c.snapshot != "" {
			r.Snapshot += "-data"
		}
		var got, says string
		if plan, err := p.plan(r); err != nil {
			says = err.Error()
		} else {
			got, _, _ = strings.Cut(plan.Backup.SnapshotId, "-")
			says = strings.Join(append(plan.Warnings, plan.Notes...), "\n")
		}
		if got != c.want || !strings.Contains(says, c.says) || c.lacks != "" && strings.Contains(says, c.lacks) {
			t.Errorf("%s: restores %q and says %q, want %q and %q", name, got, says, c.want, c.says)
		}
	}
}

func TestAdviceAfterASkippedVersion(t *testing.T) {
	t.Parallel()
	p := newPast(t, shopServices, "deploy v1; deploy v3 failed; undo 1 v1; deploy v2; deploy v3 failed; undo 4 v2 failed")
	server := &history.Server{Store: p.Store, Now: p.now.UTC}
	r, err := server.ListRevisions(t.Context(), &skep.ListStackRevisionsRequest{Stack: "shop"})
	if got := r.GetNewerData(); err != nil || got.GetRevision() != 5 || got.GetEarlierRevision() != 4 {
		t.Errorf("got %v, %v; want that revision 5 may have migrated the data of revision 4", got, err)
	}
}

func TestPlanNamesEditedSettings(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{"files": "put the old files back, and add --except files", "files/conf": "files back afterwards"} {
		p := newPast(t, shopServices, "deploy v1; backup; deploy v2")
		p.snapshots[1].Context = &skep.BackupContext{Stacks: p.snapshots[0].Context.Stacks, EditedPaths: []string{path}}
		if _, says := p.choose(p.request(0, true)); !strings.HasPrefix(says, path+" had changed since its task started") || !strings.Contains(says, want) {
			t.Errorf("%s: says %q", path, says)
		}
		if _, says := p.choose(&skep.PlanDataRollbackRequest{Except: []string{"files"}}); strings.Contains(says, "had changed") {
			t.Errorf("%s, with --except: says %q", path, says)
		}
	}
}
