package healthreport_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/explain"
	"skep/internal/health/problem"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// label gives a service labels.
func (w *world) label(service string, labels map[string]string) {
	stored, _ := w.Store.Read().Services.Named(service)
	svc := proto.CloneOf(stored)
	svc.Spec.Annotations.Labels = labels
	w.Do(w.t, func(tx *store.Tx) error { return tx.Update(svc) })
}

func (w *world) problemsOf(kind problem.Kind) []*skep.Problem {
	w.t.Helper()
	found := slices.DeleteFunc(w.report().Problems, func(p *skep.Problem) bool { return strings.Split(p.Id, "/")[0] != kind.String() })
	if len(found) == 0 {
		w.t.Fatalf("there is no problem %s", kind)
	}
	return found
}

// expectRelations checks the relation of the first problem of a kind to some stacks.
func (w *world) expectRelations(kind problem.Kind, want map[string]skep.Problem_Relation) {
	w.t.Helper()
	for stack, relation := range want {
		w.Stack = stack
		if got := w.problemsOf(kind)[0].Relation; got != relation {
			w.t.Errorf("%s is %s to stack %q, want %s", kind, got, stack, relation)
		}
	}
}

func TestRelationOfProblemsToAStack(t *testing.T) {
	t.Parallel()
	const own, shared, unrelated = skep.Problem_OWN, skep.Problem_SHARED, skep.Problem_UNRELATED
	type relations = map[string]skep.Problem_Relation
	w := newWorld(t)
	w.startDatabase()
	w.run("service near constraint=node.id==a; task t2 RUNNING; service far constraint=node.id==b; task t3 RUNNING")
	for _, name := range []string{"db", "near", "far"} {
		w.label(name, map[string]string{model.StackLabel: name})
	}

	w.volumes(&skep.ReportedVolume{Name: "data", Outsiders: []*skep.OutsideContainer{{Name: "old", Writes: true}}})
	w.expectRelations(problem.OutsideWriter, relations{"db": own, "near": unrelated, "": skep.Problem_UNSPECIFIED})
	w.disk(95)
	w.expectRelations(problem.DiskLow, relations{"db": shared, "near": shared, "far": unrelated})
	w.backups(&skep.BackupPlan{CheckError: "no route"})
	w.saved("no space")
	w.expectRelations(problem.BackupFailing, relations{"db": own, "near": unrelated})
	w.expectRelations(problem.RepositoryFailing, relations{"db": shared, "far": shared})
	w.user(time.Hour, 0)
	w.expectRelations(problem.UserExpiring, relations{"db": unrelated})

	w.run("service traefik image=traefik constraint=node.id==a; task t4 RUNNING")
	w.label("far", map[string]string{model.StackLabel: "far", "traefik.http.routers.far.rule": "Host(`far.example`)"})
	w.expectRelations(problem.DiskLow, relations{"far": shared})
}

func TestOwnProblemIsNotHiddenBehindThoseOfOtherStacks(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startDatabase()
	w.run("service web local=files constraint=node.id==a; task t2 RUNNING")
	w.label("web", map[string]string{model.StackLabel: "shop"})
	var many []*skep.OutsideContainer
	for name := range strings.FieldsSeq("a b c d e f g h i j k l") {
		many = append(many, &skep.OutsideContainer{Name: name, Writes: true})
	}
	w.volumes(&skep.ReportedVolume{Name: "data", Outsiders: many}, &skep.ReportedVolume{Name: "files", Outsiders: many[:1]})
	w.Stack = "shop"
	related := slices.DeleteFunc(w.problemsOf(problem.OutsideWriter), func(p *skep.Problem) bool { return p.Relation == skep.Problem_UNRELATED })
	if len(related) != 1 || !strings.Contains(related[0].What, "volume files") {
		t.Errorf("got %v", related)
	}
}

func TestClosedPortConcernsOnlyItsStack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.run("service web constraint=node.id==a; task t1 RUNNING; service db constraint=node.id==a; task t2 RUNNING")
	w.label("web", map[string]string{model.StackLabel: "web"})
	w.label("db", map[string]string{model.StackLabel: "db"})
	stored, _ := w.Store.Read().Services.Named("web")
	web := proto.CloneOf(stored)
	web.Endpoint = &api.Endpoint{Ports: []*api.PortConfig{{PublishedPort: 8080, TargetPort: 80}}}
	w.Do(t, func(tx *store.Tx) error { return tx.Update(web) })
	probed(&skep.ProbedNode{NodeId: "a", ClosedPorts: []string{"8080/tcp"}})(w)
	w.expectRelations(problem.PortNotListening, map[string]skep.Problem_Relation{"web": skep.Problem_OWN, "db": skep.Problem_UNRELATED})
}

func TestRolledBackDeployHasItsCause(t *testing.T) {
	t.Parallel()
	for want, d := range map[string]*skep.StackDeploy{
		"revision 1 failed with the error: service web has crashed": {Outcome: skep.StackDeploy_FAILED, Cause: "service web has crashed\nSee its log."},
		"revision 1 failed with the error: the deploy timed out after 1m0s waiting for web: 0/1 running": {
			Outcome: skep.StackDeploy_TIMED_OUT, Options: &skep.DeployOptions{Timeout: durationpb.New(time.Minute)},
			Services: []*skep.DeployedService{{Name: "web", Written: true, Text: "0/1 running"}},
		},
	} {
		w := newWorld(t)
		w.deployed(&skep.StackRevision{Outcome: skep.StackRevision_FAILED})
		w.deployed(&skep.StackRevision{Outcome: skep.StackRevision_SUCCEEDED, Rollback: true})
		d.Id, d.Stack, d.Revision, d.Phase = "failed", "shop", 1, skep.StackDeploy_ENDED
		w.Do(t, func(tx *store.Tx) error { return collection.Deploys().Put(tx, d) })
		if got := w.problemsOf(problem.DeployRolledBack)[0].Why; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestUndoThatKeptAnImageIsNoRollback(t *testing.T) {
	t.Parallel()
	for _, isSaved := range []bool{false, true} {
		w := newWorld(t)
		w.startDatabase()
		w.label("db", map[string]string{model.StackLabel: "shop"})
		w.backups(&skep.BackupPlan{})
		w.deployed(&skep.StackRevision{Outcome: skep.StackRevision_SUCCEEDED, Time: timestamppb.New(w.Cluster.Now().Add(-time.Hour))})
		if isSaved {
			w.saved("")
		}
		w.deployed(&skep.StackRevision{Outcome: skep.StackRevision_FAILED, Time: timestamppb.New(w.Cluster.Now().Add(time.Second))})
		w.deployed(&skep.StackRevision{Outcome: skep.StackRevision_FAILED, Rollback: true, Restores: 1})
		undo := &skep.StackDeploy{
			Id: "undo", Stack: "shop", Revision: 3, Phase: skep.StackDeploy_ENDED,
			Services: []*skep.DeployedService{{Name: "db", Spared: true, SpareReason: skep.DeployedService_UNSAVED_DATA}},
		}
		w.Do(t, func(tx *store.Tx) error { return collection.Deploys().Put(tx, undo) })
		if got := w.problemsOf(problem.DeployRolledBack)[0].What; !strings.Contains(got, "has left out db") {
			t.Errorf("got the problem %q", got)
		}
		db, _ := w.Store.Read().Services.Named("db")
		advice := explain.PausedUpdateAdvice(w.Store.Read(), db)
		if !strings.HasPrefix(advice, "it keeps its new image") || strings.Contains(advice, "--with-data --to 1 shop") != isSaved {
			t.Errorf("with a backup: %t, got the advice %q", isSaved, advice)
		}
	}
}
