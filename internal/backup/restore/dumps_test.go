package restore_test

import (
	"cmp"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/restore"
	"skep/internal/data/claims"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

func shopSwarm(t *testing.T, services string) swarm {
	t.Helper()
	labels := strings.NewReplacer("SHOP", model.StackLabel+"=shop", "DUMP", "skep.backup.command=dump", "LOAD", "skep.backup.load-command=load")
	return backuptest.New(t, labels.Replace(services))
}

func TestPlanOfADump(t *testing.T) {
	t.Parallel()
	const (
		twoVolumes = "db a data log DUMP LOAD"
		noLabel    = "db a data SHOP DUMP; web a files SHOP"
	)
	stack, all := &request{Stack: "shop"}, &request{}
	loseA := func(s swarm) { s.Lose("a") }
	drainA := func(s swarm) { s.EditNode("a", func(n *api.Node) { n.Spec.Availability = api.NodeSpec_DRAIN }) }
	reportOnly := func(names ...string) func(swarm) {
		return func(s swarm) {
			s.EditClaims(func(c *skep.VolumeClaim) { c.ServiceId = c.Service })
			report := &skep.VolumeReport{}
			for _, name := range names {
				report.Volumes = append(report.Volumes, &skep.ReportedVolume{Name: name, Record: &skep.VolumeRecord{Id: name + "@a"}})
			}
			s.Do(func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
		}
	}
	for name, c := range map[string]struct {
		services, snapshots string
		arrange             func(swarm)
		request             *request
		want, says          string
	}{
		"a stack":                  {request: stack, want: "a: data=s0 files=s1 load[data]"},
		"a dump after the files":   {snapshots: "files@a data@a-output:OUTPUT", request: stack, want: "a: data=s1 files=s0 load[data]", says: "different moments"},
		"saved as files":           {services: "db a data SHOP DUMP LOAD", snapshots: "data@a-output:OUTPUT - data@a", request: stack, want: "a: data=s1"},
		"a dump of 0.4.0":          {snapshots: "data@a:OUTPUT files@a", request: stack, want: "a: data=s0 files=s1 load[data]"},
		"a lost node":              {arrange: loseA, request: all, want: "b: data=s0 load[data]; c: files=s1"},
		"a drained node":           {arrange: drainA, request: stack, says: "cannot load a dump"},
		"only the files":           {services: "db a data files DUMP LOAD; web a files", request: &request{Name: "files"}, want: "a: files=s1"},
		"by its second volume":     {services: twoVolumes, request: &request{Name: "log"}, want: "a: data=s0 log=s0 load[data log]"},
		"beside":                   {services: twoVolumes, request: &request{Name: "data", As: "copy"}, want: "a: copy=s0"},
		"one volume is lost":       {services: twoVolumes, arrange: reportOnly("data"), request: all, says: "also replaces volumes that are not"},
		"a read-only volume stays": {services: "db a data keys:ro SHOP DUMP LOAD", request: stack, want: "a: data=s0 load[data]"},
		"an excluded volume stays": {services: "db a data wal SHOP DUMP LOAD skep.backup.exclude=wal", request: stack, want: "a: data=s0 load[data]"},
		"an excluded database":     {services: "db a data SHOP DUMP LOAD skep.backup.exclude=data", request: stack, want: "a: data=s0 load[data]"},
		"nothing to load into":     {services: "db a data:ro files SHOP DUMP; web a files SHOP", request: stack, want: "a: files=s1", says: "is not loaded"},
		"a lost read-only volume":  {services: "db a data keys:ro DUMP LOAD", arrange: loseA, request: all, want: "b: data=s0 keys= load[data]", says: "keys starts empty"},
		"a stack without a label":  {services: noLabel, request: stack, says: "service update db --detach --label-add "},
		"all without a label":      {services: noLabel, arrange: loseA, request: all, want: "b: files=s1", says: "--label-add"},
		"an earlier download":      {services: noLabel, arrange: reportOnly("data", "files", "data_output"), request: &request{Name: "data"}, says: "--as data_output2"},
	} {
		s := shopSwarm(t, cmp.Or(c.services, "db a data SHOP DUMP LOAD; web a files SHOP"))
		if c.arrange != nil {
			c.arrange(s)
		}
		plan := restore.Plan(s.Store.Read(), runsOf(cmp.Or(c.snapshots, "data@a-output:OUTPUT files@a")), noManifest, c.request)
		plan.Warnings = append(plan.Warnings, restore.Apart(s.Store.Read(), plan.Restores, noManifest)...)
		expectPlan(t, name, plan, c.want, c.says)
	}
}

func TestPlanWithAManifest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// manifest has words such as "VOLUME:SERVICE", or "VOLUME:SERVICE:STACK" if the stack was recorded.
		services, manifest, want, says string
	}{
		"an added volume":                 {"shop_db a data new SHOP", "data:shop_db", "a: data=s0", ""},
		"a volume that failed":            {"shop_db a data new SHOP", "data:shop_db new:shop_db", "a: data=s0", "no good backup"},
		"a renamed volume":                {"shop_db a data new SHOP", "data:shop_db old:shop_db", "a: data=s0", "has replaced volume old"},
		"a renamed service":               {"shop_db a data SHOP; shop_app a new SHOP", "data:shop_db old:shop_web", "a: data=s0", "has replaced volume old"},
		"a removed stack":                 {"blog a posts", "data:shop_db old:blog_db", "a: data=s0", ""},
		"a longer name":                   {"shop_test_web a " + model.StackLabel + "=shop_test", "data:shop_db old:shop_test_db", "a: data=s0", ""},
		"a recorded longer name":          {"blog a posts", "data:shop_db:shop old:shop_test_db:shop_test", "a: data=s0", ""},
		"a recorded long service":         {"blog a posts", "data:shop_db:shop old:shop_test_db:shop", "a: data=s0 old=s1", ""},
		"a service without a stack":       {"blog a posts", "data:shop_db:shop old:shop_tool:", "a: data=s0", ""},
		"no record":                       {"blog a posts", "data:shop_db old:shop_test_db", "", "restore data --snapshot s0\n  swarmctl volume restore old --snapshot s1"},
		"no record, but a telling volume": {"blog a posts", "shop_jobs:shop_mail_worker", "a: shop_jobs=s2", ""},
		"another stack has taken":         {"blog a old", "data:shop_db old:shop_db", "a: data=s0", "old is shared"},
	} {
		manifest := &skep.BackupManifest{}
		for word := range strings.FieldsSeq(c.manifest) {
			volume, service, _ := strings.Cut(word, ":")
			service, stack, recorded := strings.Cut(service, ":")
			saved := &skep.DataBackup{Id: volume + "@a", Name: volume, Services: []string{service}, SnapshotId: "s"}
			if recorded {
				saved.Stacks = map[string]string{service: stack}
			}
			manifest.Data = append(manifest.Data, saved)
		}
		manifestOf := func(*skep.BackupMark) *skep.BackupManifest { return manifest }
		plan := restore.Plan(shopSwarm(t, c.services).Store.Read(), runsOf("data@a old@a shop_jobs@a"), manifestOf, &request{Stack: "shop"})
		expectPlan(t, name, plan, c.want, c.says)
	}
}

func TestRemovedStackStartsItsDatabaseFirst(t *testing.T) {
	t.Parallel()
	snapshots, manifest := runsOf("data@a-output:OUTPUT files@a"), &skep.BackupManifest{}
	snapshots[0].Name = "output:shop_db"
	for _, s := range snapshots {
		manifest.Data = append(manifest.Data, &skep.DataBackup{Id: s.DataId, Name: s.Name, Services: []string{"shop_db"}})
	}
	manifestOf := func(*skep.BackupMark) *skep.BackupManifest { return manifest }
	plan := restore.Plan(shopSwarm(t, "blog a posts").Store.Read(), snapshots, manifestOf, &request{Stack: "shop"})
	expectPlan(t, "shop", plan, "a: files=s1", "up -p shop --no-deps db && swarmctl volume restore --stack shop --snapshot s0 &&")

	kept := shopSwarm(t, "blog a data")
	kept.EditClaims(func(c *skep.VolumeClaim) { c.Service = "shop_db" })
	plan = restore.Plan(kept.Store.Read(), snapshots, manifestOf, &request{Stack: "shop"})
	expectPlan(t, "with its volume", plan, "a: files=s1", "shop_db has data that was not deleted")
}

func TestEarlierDumpsOfAVolumeThatBeganEmpty(t *testing.T) {
	t.Parallel()
	s, snapshots := shopSwarm(t, "db a data SHOP DUMP LOAD").Store.Read(), runsOf("data@old-output:OUTPUT - data@a-output:OUTPUT")
	snapshots[0].Name = "output:db"
	for _, r := range []*request{{Name: "data"}, {Stack: "shop"}} {
		expectPlan(t, "the default", restore.Plan(s, snapshots, noManifest, r), "a: data=s1 load[data]", "restore data --snapshot s0")
		r.Snapshot = "s0"
		expectPlan(t, "by its ID", restore.Plan(s, snapshots, noManifest, r), "a: data=s0 load[data]", "is of other data")
	}
}

func TestUndoNeedsEveryCopy(t *testing.T) {
	t.Parallel()
	for kept, c := range map[string]struct{ want, says string }{
		"old-data old-log": {want: "a: data= log="},
		"old-log":          {says: "old-data was deleted"},
	} {
		s := shopSwarm(t, "db a data log")
		r := &skep.VolumeRestore{
			Id: "first", To: &skep.MoveEndpoint{NodeId: "a"}, Phase: skep.VolumeRestore_ENDED, Data: []*skep.NodeData{{Name: "data"}, {Name: "log"}},
			Replaced: strings.Fields(kept), ReplacedCopies: map[string]string{"data": "old-data", "log": "old-log"},
		}
		s.Do(func(tx *store.Tx) error { return collection.VolumeRestores().Put(tx, r) })
		expectPlan(t, kept, restore.Plan(s.Store.Read(), nil, noManifest, &request{Undo: "first"}), c.want, c.says)
	}
}

func TestUndoNeedsTheFormerNode(t *testing.T) {
	t.Parallel()
	s := shopSwarm(t, "db a data")
	s.Lose("a")
	s.FailOver("a", "b")
	s.EditClaims(func(c *skep.VolumeClaim) { c.Restored = c.NodeId == "a" })
	r := &skep.VolumeRestore{
		Id: "first", From: &skep.MoveEndpoint{NodeId: "a", Hostname: "a"}, To: &skep.MoveEndpoint{NodeId: "b"},
		Phase: skep.VolumeRestore_ENDED, Restored: true, Data: []*skep.NodeData{{Name: "data"}},
	}
	s.Do(func(tx *store.Tx) error { return collection.VolumeRestores().Put(tx, r) })
	expectPlan(t, "undo", restore.Plan(s.Store.Read(), nil, noManifest, &request{Undo: "first"}), "", "earlier data on node a: node a is down")
}
