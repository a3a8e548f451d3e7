package healthreport_test

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/health/healthreport"
	"skep/internal/state/pair"
	"skep/internal/testing/sim"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop/looptest"
	"skep/store/revision"
)

// now is the time at which each world starts.
func now() time.Time { return time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC) }

// world is a swarm whose control loops run, with the other facts of its health report. It starts without
// problems: the managers m1 to m3 run no containers, and the engines a and b do.
type world struct {
	t *testing.T
	*looptest.Cluster
	healthreport.Facts
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, Cluster: sim.NewCluster()}
	w.Facts.Cluster = &api.Cluster{RootCa: &api.RootCA{}}
	w.Wait(now().Sub(w.Cluster.Now()))
	w.managers(3)
	w.run("node a addr=10.0.1.1; node b addr=10.0.1.2")
	return w
}

// run executes the steps of a looptest script, separated by semicolons. The loops settle after each.
func (w *world) run(script string) {
	w.t.Helper()
	for step := range strings.SplitSeq(script, "; ") {
		w.Draw(w.t, step)
		w.Settle(w.t)
	}
}

func (w *world) report() *skep.ClusterHealthResponse {
	f, s := w.Facts, w.Store.Read()
	f.Now, f.Snapshot, f.Nodes = w.Cluster.Now(), s, slices.Collect(s.Nodes.All())
	f.PredictsLosses = true
	return healthreport.Evaluate(f)
}

// managers makes m1 to mN the raft members, all well.
func (w *world) managers(n int) {
	w.Members = nil
	for i := 1; i <= n; i++ {
		id := fmt.Sprintf("m%d", i)
		w.run("node " + id + " runtime=process")
		w.Members = append(w.Members, &skep.ManagerHealth{
			NodeId: id, Addr: fmt.Sprintf("10.0.0.%d:4242", i), Leader: i == 1, Reachability: skep.ManagerHealth_REACHABLE,
		})
	}
}

func (w *world) editNode(id string, edit func(*api.Node)) {
	w.Do(w.t, func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		n = proto.CloneOf(n)
		edit(n)
		return tx.Update(n)
	})
}

// pair makes a swarmd and an engine one machine. record is the swarmd's.
func (w *world) pair(swarmd, engine string, record pair.Record) {
	if _, exists := w.Store.Read().Nodes.Get(swarmd); !exists {
		w.run("node " + swarmd + " runtime=process host=" + engine)
	}
	record.Engine = engine
	w.editNode(swarmd, func(n *api.Node) { n.Spec = pair.WithRecord(n, record).Spec })
	w.editNode(engine, func(n *api.Node) { n.Spec = pair.WithRecord(n, pair.Record{Swarmd: swarmd}).Spec })
}

// startDatabase runs db on a, which has reported its volume.
func (w *world) startDatabase() {
	w.run("service db local=data; task t1 RUNNING")
	w.pair("ad", "a", pair.Record{})
	w.volumes(&skep.ReportedVolume{Name: "data"})
}

// startSplitStack runs a stack with two volumes, whose joint pause the backups have given up.
func (w *world) startSplitStack() {
	w.run("service db local=data; task t1 RUNNING; service web local=files constraint=node.id==a; task t2 RUNNING")
	for svc := range w.Store.Read().Services.All() {
		svc = proto.CloneOf(svc)
		svc.Spec.Annotations.Labels = map[string]string{model.StackLabel: "shop"}
		w.Do(w.t, func(tx *store.Tx) error { return tx.Update(svc) })
	}
	w.pair("ad", "a", pair.Record{})
	w.volumes(&skep.ReportedVolume{Name: "data"}, &skep.ReportedVolume{Name: "files"})
	w.backups(&skep.BackupPlan{})
	p := coverage.JointPauses(coverage.SavedGroups(w.Store.Read()))[0]
	result := &skep.DataBackup{Id: p[0][0].Id, ExpiredPause: p.Digest(), PauseOverruns: coverage.MaxOverruns}
	w.Do(w.t, func(tx *store.Tx) error { return collection.DataBackups().Put(tx, result) })
}

// backups stores a plan that begins now, and is daily unless it has a schedule.
func (w *world) backups(plan *skep.BackupPlan) {
	plan.Since, plan.Schedule = timestamppb.New(w.Cluster.Now()), cmp.Or(plan.Schedule, &skep.JobSchedule{Expression: "@daily"})
	w.Do(w.t, func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
}

// saved records a backup of the only volume, which is good unless there is a failure.
func (w *world) saved(failure string) {
	result := &skep.DataBackup{Id: coverage.Items(w.Store.Read())[0].Id, Error: failure}
	if failure == "" {
		result.SavedAt = timestamppb.New(w.Cluster.Now())
	}
	w.Do(w.t, func(tx *store.Tx) error { return collection.DataBackups().Put(tx, result) })
}

// shrunk records a good backup that has found the only volume empty.
func (w *world) shrunk() {
	now := w.Cluster.Now()
	result := &skep.DataBackup{
		Id: coverage.Items(w.Store.Read())[0].Id, SavedAt: timestamppb.New(now), Drops: []*skep.SizeDrop{coverage.NewDrop("4f2a91c077", 1<<30, 0, now)},
	}
	w.Do(w.t, func(tx *store.Tx) error { return collection.DataBackups().Put(tx, result) })
}

// volumes records a report of node a.
func (w *world) volumes(volumes ...*skep.ReportedVolume) {
	w.Do(w.t, func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get("a")
		return claims.NewIndex(tx.Snapshot).Request(tx.Snapshot, n).Record(tx, &skep.VolumeReport{Volumes: volumes})
	})
}

// writers records a report of node a in which the named containers write to the volume data.
func (w *world) writers(names ...string) {
	report := &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "data"}}, ContainersComplete: true}
	for _, name := range names {
		report.Containers = append(report.Containers, &skep.TaskContainer{
			TaskId: name[strings.LastIndex(name, ".")+1:], Name: name,
			State: skep.TaskContainer_RUNNING, Mounts: []*skep.WritableMount{{Source: "data"}},
		})
	}
	w.Do(w.t, func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
}

// anonymous records a report of node a in which task t1 has an anonymous volume.
func (w *world) anonymous(hasData bool) {
	m := &skep.WritableMount{Source: "abc", Target: "/var/db", Anonymous: true, Directory: "/volumes/abc/_data", HasData: hasData}
	report := &skep.VolumeReport{Volumes: []*skep.ReportedVolume{{Name: "data"}}, Containers: []*skep.TaskContainer{
		{TaskId: "t1", Name: "db.1.t1", State: skep.TaskContainer_RUNNING, Mounts: []*skep.WritableMount{m}},
	}}
	w.Do(w.t, func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
}

func (w *world) certificate(id string, left time.Duration) {
	w.editNode(id, func(n *api.Node) { n.Certificate = &api.Certificate{Certificate: certificate(w.t, left)} })
}

func (w *world) plugin(id, kind, name string) {
	w.editNode(id, func(n *api.Node) { n.Description.Engine.Plugins = []*api.PluginDescription{{Type: kind, Name: name}} })
}

func (w *world) disk(percent uint32) {
	w.EngineDisks = []*skep.EngineDisk{{NodeId: "a", Hostname: "a", Path: "/data", UsedPercent: percent, Low: percent >= 90}}
}

// user stores the user ci, who has existed for a year. oldLeft, if set, is the life of a superseded certificate in use.
func (w *world) user(left, oldLeft time.Duration) {
	at := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(now().Add(d)) }
	u := &skep.User{Id: "ci", Name: "ci", CreatedAt: at(-365 * day), ExpiresAt: at(left)}
	if oldLeft != 0 {
		u.Certificates = []*skep.CertificateUse{{ExpiresAt: at(oldLeft), UsedAt: at(-time.Hour)}}
	}
	w.Do(w.t, func(tx *store.Tx) error { return collection.Users().Put(tx, u) })
}

// deployed adds a revision to the stack shop.
func (w *world) deployed(r *skep.StackRevision) {
	r.RecordId = fmt.Sprint(w.Store.Read().Version())
	if err := revision.Add(w.t.Context(), w.Store, "shop", r, &skep.StackContent{}); err != nil {
		w.t.Fatal(err)
	}
}

// certificate returns one that was issued 90 days ago.
func certificate(t *testing.T, left time.Duration) []byte {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{NotBefore: now().Add(-90 * day), NotAfter: now().Add(left)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
