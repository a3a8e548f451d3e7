package plan_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/stack/apply"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

type serviceEdit = func(*skep.StackService)

// withMissing mounts a folder that n0 and n1 lack, and would create.
func withMissing(source, target string) serviceEdit {
	return func(s *skep.StackService) {
		uninspected(s)
		mounting(api.Mount_BIND, source, target)(s)
		s.CreatablePaths = append(s.CreatablePaths, source)
		for _, node := range []string{"n0", "n1"} {
			s.MountFacts.Paths = append(s.MountFacts.Paths, &skep.NodePath{
				NodeId: node, Path: source, Kind: skep.NodePath_MISSING, Prospect: &skep.FolderProspect{Kind: skep.NodePath_LOCAL_FOLDER},
			})
		}
	}
}

func readOnly(s *skep.StackService) { s.Spec.Task.GetContainer().Mounts[0].Readonly = true }

func decided(ctx context.Context, f stacktest.Fixture, parts ...*skep.StackPart) *apply.Request {
	r := f.Request(parts)
	r.DecideMissingFolders(ctx, f.Store.Read())
	return r
}

func TestMissingFolders(t *testing.T) {
	t.Parallel()
	const created, local = "will be created as an empty folder", skep.NodePath_LOCAL_FOLDER
	missing := withMissing("/srv/new", "/new")
	named := func(s *skep.StackService) { s.Spec.Annotations.Name = "app_web" }
	twoReplicas := func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 2 }
	onN1 := func(s *skep.StackService) {
		s.Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==n1"}}
	}
	after := func(dependency string) serviceEdit {
		return func(s *skep.StackService) { s.DependsOn = []*skep.StackDependency{{Service: dependency}} }
	}
	scheduled := func(s *skep.StackService) {
		s.Spec.Annotations.Labels[state.ScheduleLabel] = "@daily"
		s.Spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
		s.Spec.Update, s.Spec.Rollback = nil, nil
	}
	deployed := func(f stacktest.Fixture) { f.MustApply(imageDB(withFolder(local, local))) }
	removed := func(f stacktest.Fixture) {
		deployed(f)
		db := deployedDatabase(f)
		if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(db) }); err != nil {
			t.Error(err)
		}
	}
	for name, c := range map[string]struct {
		secondNode, restricted bool
		arrange                func(stacktest.Fixture)
		db, web, worker        []serviceEdit
		warning, problem       string
	}{
		"new":             {db: []serviceEdit{missing}, warning: created},
		"with a reader":   {db: []serviceEdit{missing}, web: []serviceEdit{named, missing, readOnly}, warning: created},
		"constrained":     {secondNode: true, db: []serviceEdit{missing, onN1}, warning: created},
		"with other data": {secondNode: true, arrange: deployed, db: []serviceEdit{withFolder(local, local), missing}, warning: created},
		"two nodes":       {secondNode: true, db: []serviceEdit{missing}, warning: "does not exist on n0, and " + created},
		"two replicas":    {secondNode: true, db: []serviceEdit{missing, twoReplicas}, problem: "several nodes could be meant"},
		"a deploy user":   {restricted: true, db: []serviceEdit{missing}, problem: "only an admin"},
		"read-only":       {db: []serviceEdit{missing, readOnly}, problem: "it is mounted read-only"},
		"a file":          {db: []serviceEdit{withMissing("/srv/a.conf", "/a")}, problem: "it looks like a file; put the file there"},
		"a typo":          {arrange: deployed, db: []serviceEdit{withMissing("/srv/bd", "/db")}, problem: "already has a mount at /db"},
		"a typo after rm": {arrange: removed, db: []serviceEdit{withMissing("/srv/bd", "/db")}, problem: "has had its data in"},
		"gone after rm":   {arrange: removed, db: []serviceEdit{withMissing("/srv/db", "/db")}, problem: "has had its data in"},
		"unchanged":       {arrange: deployed, db: []serviceEdit{withMissing("/srv/db", "/db")}, warning: "exists on no node"},
		"a stack file":    {db: []serviceEdit{missing, asStackFile}, warning: "exists on no node"},
		"vanished": {
			arrange: deployed, db: []serviceEdit{withMissing("/srv/db", "/db"), missing}, problem: "has vanished (is its disk mounted?)",
		},
		"another user": {
			db:      []serviceEdit{missing, func(s *skep.StackService) { s.Spec.Task.GetContainer().User = "1000:1000" }},
			warning: "run 'chown 1000:1000 /srv/new' as root",
		},
		"not allowed": {
			db: []serviceEdit{missing, func(s *skep.StackService) { s.CreatablePaths = nil }}, problem: "create_host_path: false",
		},
		"an older node": {
			db:      []serviceEdit{missing, func(s *skep.StackService) { s.MountFacts.Paths[0].Prospect = nil }},
			problem: "run 'mkdir -p /srv/new' as root",
		},
		"an unmounted disk": {
			db:      []serviceEdit{missing, func(s *skep.StackService) { s.MountFacts.Paths[0].Prospect.Obstacle = "/srv is not mounted" }},
			problem: "/srv is not mounted",
		},
		"named like a file, on an unmounted disk": {
			db: []serviceEdit{
				withMissing("/srv/example.com", "/www"),
				func(s *skep.StackService) { s.MountFacts.Paths[0].Prospect.Obstacle = "/srv is not mounted" },
			},
			problem: "/srv is not mounted",
		},
		"all at once": {
			db: []serviceEdit{missing}, web: []serviceEdit{named, withMissing("/srv/my files", "/x"), readOnly},
			problem: `mkdir -p "/srv/my files" /srv/new`,
		},
		"made by a dependency": {
			db: []serviceEdit{withFolder(local)}, warning: "exists on no node",
			web: []serviceEdit{named, withMissing("/srv/db/conf", "/x"), readOnly, after("app_db")},
		},
		"made by an indirect dependency": {
			db: []serviceEdit{withFolder(local)}, web: []serviceEdit{named, after("app_db")}, warning: "exists on no node",
			worker: []serviceEdit{withMissing("/srv/db/conf", "/x"), readOnly, after("app_web"), func(s *skep.StackService) {
				s.Spec.Annotations.Name = "app_worker"
			}},
		},
		"a scheduled job": {db: []serviceEdit{missing, readOnly, scheduled}, warning: "exists on no node"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, ctx := 1, rights.With(t.Context(), rights.Admin("root"))
			if c.secondNode {
				nodes = 2
			}
			f := stacktest.New(t, nodes)
			if c.arrange != nil {
				c.arrange(f)
			}
			parts := []*skep.StackPart{imageDB(c.db...)}
			for _, edits := range [][]serviceEdit{c.web, c.worker} {
				if edits != nil {
					parts = append(parts, imageDB(edits...))
				}
			}
			caller := ctx
			if c.restricted {
				caller = rights.With(ctx, &rights.Caller{UserID: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY}})
			}
			plan, err := f.Plan(ctx, decided(caller, f, parts...))
			if err != nil {
				t.Fatal(err)
			}
			if c.problem != "" {
				stacktest.ExpectRefusal(t, plan, c.problem)
				return
			}
			stacktest.ExpectWarning(t, plan, c.warning)
			if len(plan.Problems) > 0 {
				t.Errorf("got the problems %v", plan.Problems)
			}
		})
	}
}

func TestOnlyAnAcceptedDeployCreatesFolders(t *testing.T) {
	t.Parallel()
	f, ctx := stacktest.New(t, 1), rights.With(t.Context(), rights.Admin("root"))
	var asked []string
	var failure error
	f.Ask = func(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
		asked = append(asked, m.GetCreateFolders().GetPaths()...)
		return &skep.NodeMessage{}, failure
	}
	record := func(edits ...serviceEdit) error {
		r := decided(ctx, f, imageDB(edits...))
		r.Options.Record = &skep.StackRecord{Id: fmt.Sprint(len(asked))}
		_, err := f.Record(ctx, r)
		return err
	}
	missing := withMissing("/srv/new", "/new")
	if _, err := f.Plan(ctx, decided(ctx, f, imageDB(missing))); err != nil {
		t.Fatal(err)
	}
	if err := record(missing, withMissing("/srv/a.conf", "/a")); err == nil || len(asked) > 0 {
		t.Errorf("a plan and a refused deploy: got %v, and created %q", err, asked)
	}
	if err := record(missing); err != nil || !slices.Equal(asked, []string{"/srv/new"}) {
		t.Errorf("got %v, and created %q", err, asked)
	}
	failure = errors.New("the disk is full")
	if err := record(missing); err == nil || !strings.Contains(err.Error(), "mkdir -p /srv/new") {
		t.Errorf("got %v", err)
	}
}
