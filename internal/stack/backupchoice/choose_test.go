package backupchoice_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/coverage"
	"skep/internal/stack/backupchoice"
	"skep/internal/stack/history"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// past is the history of the stack shop, and its backups.
type past struct {
	*backuptest.Swarm
	t         *testing.T
	now       time.Time
	snapshots []*skep.BackupSnapshot
	runs      int
	// lastRestore is the latest restore of the stack's data, or its latest undo.
	lastRestore *skep.VolumeRestore
}

// newPast plays events that semicolons separate, an hour apart:
//
//	deploy VERSION [failed]
//	undo REVISION VERSION [failed]
//	restore RUN REVISION VERSION [failed]   a rollback with data
//	take-back                               'volume restore --undo' of the last restore
//	retry                                   the newest revision succeeds after all
//	backup [WORD…]                          run N has the snapshots rN-data and rN-files
//
// A version is an image, or an image and a variable, as in "v1+a". A backup lacks the files with "partial", is a dump with
// "dump", is for an update with "update", and has no context with "old", as in release 0.10.0. "differs" is as in a
// skep.BackedUpStack.
func newPast(t *testing.T, services, events string) *past {
	p := &past{Swarm: backuptest.New(t, strings.ReplaceAll(services, "SHOP", model.StackLabel+"=shop")), t: t, now: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)}
	for event := range strings.SplitSeq(events, ";") {
		p.play(event)
	}
	return p
}

func (p *past) play(event string) {
	p.now = p.now.Add(time.Hour)
	words := strings.Fields(event)
	number := func(i int) uint64 {
		n, err := strconv.ParseUint(words[i], 10, 64)
		if err != nil {
			p.t.Fatal(err)
		}
		return n
	}
	switch words[0] {
	case "deploy":
		p.deploy(&skep.StackRevision{}, words[1:])
	case "undo":
		p.deploy(&skep.StackRevision{Rollback: true, Restores: number(1)}, words[2:])
	case "restore":
		p.restore(number(1), number(2), words[3:])
	case "take-back":
		p.storeRestore(&skep.BackupSnapshot{Time: p.lastRestore.StartedAt})
	case "retry":
		newest := p.newest().Number
		p.Do(func(tx *store.Tx) error { return revision.SetOutcome(tx, "shop", newest, skep.StackRevision_SUCCEEDED) })
	default:
		p.backUp(words[1:])
	}
}

// restore leaves the records that the leader does. Its restore expires with the next one.
func (p *past) restore(run, number uint64, words []string) {
	snapshot := p.snapshots[slices.IndexFunc(p.snapshots, func(s *skep.BackupSnapshot) bool { return s.Id == fmt.Sprintf("r%d-data", run) })]
	p.storeRestore(snapshot)
	b := &skep.DataRollback{
		Id: p.now.String(), Stack: "shop", Backup: &skep.StackBackup{Time: snapshot.Time}, RestoreIds: []string{p.lastRestore.Id},
		Phase: skep.DataRollback_ENDED, Outcome: skep.DataRollback_DEPLOYING, PhaseSince: timestamppb.New(p.now),
	}
	p.Do(func(tx *store.Tx) error { return collection.DataRollbacks().Put(tx, b) })
	p.deploy(&skep.StackRevision{Rollback: true, Restores: number}, words)
}

func (p *past) storeRestore(of *skep.BackupSnapshot) {
	p.expireRestore()
	p.lastRestore = &skep.VolumeRestore{
		Id: fmt.Sprint(p.now.Unix()), Stack: "shop", Data: []*skep.NodeData{{Name: "data", Snapshot: of}}, Restored: true,
		Phase: skep.VolumeRestore_ENDED, StartedAt: timestamppb.New(p.now.Add(-time.Minute)), PhaseSince: timestamppb.New(p.now),
	}
	p.Do(func(tx *store.Tx) error { return collection.VolumeRestores().Put(tx, p.lastRestore) })
}

func (p *past) expireRestore() {
	p.Do(func(tx *store.Tx) error {
		_, err := collection.VolumeRestores().Remove(tx, state.VolumeRestoreID(p.lastRestore.GetId()))
		return err
	})
}

func (p *past) newest() *skep.StackRevision {
	return revision.Newest(revision.List(p.Store.Read(), "shop"))
}

func (p *past) deploy(r *skep.StackRevision, words []string) {
	r.Time, r.RecordId, r.Outcome = timestamppb.New(p.now), p.now.String(), skep.StackRevision_SUCCEEDED
	if slices.Contains(words, "failed") {
		r.Outcome = skep.StackRevision_FAILED
	}
	content := &skep.StackContent{}
	for _, v := range lookup.ServicesOf(p.Store.Read(), "shop") {
		v = proto.CloneOf(v)
		image, variable, _ := strings.Cut(words[0], "+")
		v.Spec.Task.GetContainer().Image = image
		v.Spec.Task.GetContainer().Env = []string{"SETTING=" + variable}
		p.Do(func(tx *store.Tx) error { return tx.Update(v) })
		content.Services = append(content.Services, &skep.StackService{Spec: v.Spec})
	}
	if err := revision.Add(p.t.Context(), p.Store, "shop", r, content); err != nil {
		p.t.Fatal(err)
	}
}

func (p *past) backUp(words []string) {
	p.runs++
	newest := p.newest()
	context := &skep.BackupContext{Stacks: []*skep.BackedUpStack{{
		Name: "shop", Revision: newest.Number, DeployedAt: newest.Time, Differs: slices.Contains(words, "differs"),
	}}}
	for _, r := range revision.List(p.Store.Read(), "shop") {
		saved := context.Stacks[0]
		saved.AfterFailedRollback = r.Outcome == skep.StackRevision_FAILED && (r.Rollback || saved.AfterFailedRollback)
	}
	if slices.Contains(words, "update") {
		p.Do(func(tx *store.Tx) error {
			return revision.NoteUpdateBackup(tx, &skep.UpdateBackup{Stack: "shop", Revision: newest.Number}, !context.Stacks[0].AfterFailedRollback)
		})
	}
	if slices.Contains(words, "old") {
		context = nil
	}
	for _, name := range []string{"data", "files"} {
		s := &skep.BackupSnapshot{
			Id: fmt.Sprintf("r%d-%s", p.runs, name), Time: timestamppb.New(p.now), DataId: name + "@a", Name: name, Hostname: "a",
			Method: skep.BackupMethod_BACKUP_METHOD_PAUSED, Mark: &skep.BackupMark{Order: timestamppb.New(p.now)}, Context: context,
		}
		if name == "data" && slices.Contains(words, "dump") {
			s.Name, s.DataId, s.Method = "output:db", coverage.OutputID(s.DataId), skep.BackupMethod_BACKUP_METHOD_OUTPUT
		}
		if name == "data" || !slices.Contains(words, "partial") {
			p.snapshots = append(p.snapshots, s)
		}
	}
}

func (p *past) plan(r *skep.PlanDataRollbackRequest) (*skep.DataRollbackPlan, error) {
	r.Stack, r.Revision = "shop", cmp.Or(r.Revision, 1)
	repository := backupchoice.Repository{Snapshots: p.snapshots, ManifestOf: func(*skep.BackupMark) *skep.BackupManifest { return nil }}
	return backupchoice.Choose(p.Store.Read(), repository, r)
}

// choose returns the snapshots that are restored, and the warnings of the plan or the error.
func (p *past) choose(r *skep.PlanDataRollbackRequest) (restored, says string) {
	plan, err := p.plan(r)
	if err != nil {
		return "", err.Error()
	}
	var ids []string
	for _, restore := range plan.Restores {
		for _, d := range restore.Data {
			ids = append(ids, d.Snapshot.GetId())
		}
		for _, l := range restore.Loads {
			ids = append(ids, fmt.Sprint("load", l.Volumes))
		}
	}
	for _, kept := range plan.Kept {
		plan.Warnings = append(plan.Warnings, kept.Name+" stays: "+kept.Reason)
	}
	return strings.Join(ids, " "), strings.Join(plan.Warnings, "\n")
}

func (p *past) edit(service string, edit func(*api.ServiceSpec)) {
	v, _ := p.Store.Read().Services.Named(service)
	v = proto.CloneOf(v)
	edit(v.Spec)
	p.Do(func(tx *store.Tx) error { return tx.Update(v) })
}

func TestChoice(t *testing.T) {
	t.Parallel()
	type request = skep.PlanDataRollbackRequest
	const (
		first, second = "r1-data r1-files", "r2-data r2-files"
		update        = "deploy v1; backup; deploy v2; backup"
		dumping       = "db a data SHOP skep.backup.command=dump skep.backup.load-command=load; web a files SHOP"
	)
	for name, c := range map[string]struct {
		services, events string
		arrange          func(*past)
		request          *request
		want, says       string
	}{
		"the last backup of the revision": {events: "deploy v1; backup; backup; deploy v2; backup", want: second},
		"the stack has that revision":     {events: "deploy v1; backup", want: first},
		"a later deploy of the same":      {events: "deploy v1; backup; deploy v2; deploy v1; backup; deploy v3", want: second},
		"the revision has failed":         {events: "deploy v1 failed; backup; deploy v2", want: first},
		"after a failed undo": {
			events: "deploy v1; backup; deploy v2 failed; undo 1 v1 failed; backup", want: first,
			says: "after a failed undo or rollback, so a later version may have migrated its data; to use it anyway, add --snapshot r2-data",
		},
		"the undo succeeds only later":    {events: "deploy v1; backup; deploy v2 failed; undo 1 v1 failed; backup; retry", want: first, says: "failed undo"},
		"after the next success":          {events: "deploy v1; backup; deploy v2 failed; undo 1 v1 failed; retry; backup", want: second, says: "failed update"},
		"the old files fail to deploy":    {events: "deploy v1; backup; deploy v2; deploy v1 failed; backup", want: first, says: "failed undo"},
		"an undo has spared the database": {events: "deploy v1; backup; deploy v2 failed; undo 1 v2; backup", want: first},
		"after a harmless failure": {
			events: "deploy v1; backup; deploy v2 failed; undo 1 v1; backup", want: second,
			says: "after the failed update to revision 2; for the one from before that update, of 2020-01-01 02:00 UTC, add --snapshot r1-data",
		},
		"after a failure that was undone with its data": {
			events:  "deploy v1; backup; deploy v2 failed; undo 1 v1 failed; restore 1 1 v1; backup; deploy v3",
			request: &request{Revision: 4}, want: second,
		},
		"during a deploy":        {events: "deploy v1; backup; backup differs; deploy v2", want: first, says: "during a deploy"},
		"an incomplete backup":   {events: "deploy v1; backup; backup partial; deploy v2", want: first, says: "no good snapshot of volume files"},
		"release 0.10.0":         {events: "deploy v1; backup old; deploy v2 failed; undo 1 v1 failed; backup old", want: first, says: "failed undo"},
		"no backup":              {events: "deploy v1; deploy v2", says: "and no other"},
		"only other backups":     {events: "deploy v1; deploy v2; backup", says: "'--to 2 --snapshot r1-data' (2020-01-01 03:00 UTC; it is of revision 2"},
		"only an incomplete one": {events: "deploy v1; backup partial; deploy v2", says: "name it with --except"},
		"complete without the excepted": {
			events: "deploy v1; backup; backup partial; deploy v2", request: &request{Except: []string{"files"}},
			want: "r2-data", says: "files stays: --except names it",
		},
		"a misspelled exception": {events: update, request: &request{Except: []string{"file"}}, says: "choose from data, files"},
		"a chosen snapshot":      {events: update, request: &request{Snapshot: "r2-f"}, want: second, says: "may refuse this data, because it is of revision 2"},
		"an unknown snapshot":    {events: update, request: &request{Snapshot: "r9"}, says: "0 snapshots"},
		"an unknown revision":    {events: update, request: &request{Revision: 9}, says: "has no revision 9"},
		"a folder without backups": {
			services: "db a data SHOP; web a files /media SHOP skep.backup.exclude=/media", events: update,
			want: first, says: "/media stays: this backup does not restore it",
		},
		"the node with the data is down": {events: update, arrange: func(p *past) { p.Lose("a") }, says: "swarmctl volume restore --all"},
		"a dump":                         {services: dumping, events: "deploy v1; backup dump; deploy v2", want: first + " load[data]"},
		"the load command is added later": {
			services: "db a data SHOP skep.backup.command=dump; web a files SHOP", events: "deploy v1; backup dump; deploy v2", want: first + " load[data]",
			arrange: func(p *past) {
				p.edit("db", func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.BackupLoadLabel] = "load" })
			},
		},
		"the update has ended the dumps": {
			services: dumping, events: "deploy v1; backup dump; deploy v2", want: first + " load[data]",
			arrange: func(p *past) {
				p.edit("db", func(spec *api.ServiceSpec) {
					delete(spec.Annotations.Labels, state.BackupLoadLabel)
					delete(spec.Annotations.Labels, state.BackupCommandLabel)
				})
			},
		},
		"the update has another volume": {
			services: dumping, events: "deploy v1; backup dump", want: first + " load[data]", says: "0new stays: revision 1 does not write to it",
			arrange: func(p *past) {
				p.Do(func(tx *store.Tx) error {
					return errors.Join(tx.Remove(store.KindTask, "db-a"), tx.Remove(store.KindService, "db"))
				})
				p.Deploy("db a 0new skep.backup.command=dump " + model.StackLabel + "=shop")
			},
		},
	} {
		p := newPast(t, cmp.Or(c.services, "db a data SHOP; web a files SHOP"), c.events)
		if c.arrange != nil {
			c.arrange(p)
		}
		got, says := p.choose(cmp.Or(c.request, &request{}))
		if got != c.want || !strings.Contains(says, c.says) || c.says == "" && says != "" {
			t.Errorf("%s: restores %q and says %q, want %q and %q", name, got, says, c.want, c.says)
		}
	}
}

func TestTheRevisionThatGoesWithTheData(t *testing.T) {
	t.Parallel()
	for events, want := range map[string]uint64{
		"deploy a; deploy b":                                             2,
		"deploy a; deploy b failed; undo 1 a failed":                     2,
		"deploy a; deploy b failed; undo 1 a":                            3,
		"deploy a; deploy b; deploy a failed":                            2,
		"deploy a; deploy b failed; undo 1 a failed; deploy a failed":    2,
		"deploy a; deploy b; undo 1 a; deploy b failed; undo 3 a failed": 4,

		"deploy a; deploy c failed; undo 1 a; deploy b; deploy c failed; undo 4 b failed": 5,
	} {
		p := newPast(t, "db a data SHOP; web a files SHOP", events)
		if got := history.ReadRevisions(p.Store.Read(), "shop").LastWriter(); got != want {
			t.Errorf("%s: got %d, want %d", events, got, want)
		}
	}
}

func TestABackupAfterARunIsOfTheSameVersion(t *testing.T) {
	t.Parallel()
	p := newPast(t, "db a data SHOP; web a files SHOP", "deploy a")
	content, _ := revision.Content(p.Store.Read(), "shop", p.newest())
	tool := proto.CloneOf(content.Services[0])
	tool.Spec.Annotations = &api.Annotations{Name: "tool", Labels: map[string]string{state.ComposeLabel: "true"}}
	tool.Spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{}}
	idle := &skep.StackRevision{Time: timestamppb.New(p.now.Add(time.Minute)), RecordId: "run", Outcome: skep.StackRevision_SUCCEEDED}
	if err := revision.Add(t.Context(), p.Store, "shop", idle, &skep.StackContent{Services: append(slices.Clone(content.Services), tool)}); err != nil {
		t.Fatal(err)
	}
	p.now = p.now.Add(time.Hour)
	p.backUp(nil)
	if restored, says := p.choose(&skep.PlanDataRollbackRequest{}); !strings.Contains(restored, "r1-data") {
		t.Errorf("restores %q: %s", restored, says)
	}
}
