package state

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
)

// Release 0.13.0 was the first to store what the tests in this file read.

func atSecond(n int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: n} }

func checkStoredResource[M proto.Message](t *testing.T, stored *api.Resource, read func(*api.Resource) (M, bool), want M) {
	t.Helper()
	if got, ok := read(stored); !ok || !proto.Equal(got, want) {
		t.Errorf("got %v, %t; want %v", got, ok, want)
	}
}

func TestStoredFormatOfReleases(t *testing.T) {
	t.Parallel()
	const payload = "080d"
	want := &skep.SwarmRelease{Release: 13}
	checkStoredResource(t, storedResource(t, "skep.release", "SwarmRelease", payload), ReleaseOf, want)
	if got, err := ReleaseResource(want); err != nil || got.Id != "skep.release" {
		t.Errorf("the resource is now %v, %v", got, err)
	}
}

func TestStoredFormatOfAutoUpdates(t *testing.T) {
	t.Parallel()
	const payload = "0a0473686f70123f0a0464623a3112067765656b6c791a020801220208022801320208033a0161420774696d656f75744a0162520208045a01326202" +
		"08056a0773746f707065641a02753120012a090a016312020806180130043a0f0a026d31100632077570646174656442080a01611203312e32"
	want := &skep.AutoUpdates{
		Stack: "shop", SettledId: "u1", AwaitsOwner: true, Revision: 4,
		Tags: []*skep.FollowedTag{{
			Tag: "db:1", Schedule: "weekly", HandledUntil: atSecond(1), DueAt: atSecond(2), EveryNight: true,
			LookedUpAt: atSecond(3), Deployed: "a", LookupError: "timeout", NewDigest: "b", FirstSeenAt: atSecond(4),
			NewerTags: []string{"2"}, SkippedSince: atSecond(5), SkipReason: "stopped",
		}},
		Rejected: []*skep.RejectedImage{{Digest: "c", At: atSecond(6), RolledBack: true}},
		News:     []*skep.Notification{{Id: "m1", Event: skep.Notification_NEWS, Text: "updated"}},
		Versions: map[string]string{"a": "1.2"},
	}
	checkStoredResource(t, storedResource(t, "skep.auto-updates", "AutoUpdates", payload), AutoUpdatesOf, want)
	if got := AutoUpdatesID("shop"); got != "skep.auto-updates.348b6444d256f5b68fb4e3f7" {
		t.Errorf("the resource now has the ID %s", got)
	}
}

func TestStoredFormatOfDeliveredNews(t *testing.T) {
	t.Parallel()
	const payload = "1a043a026d31"
	want := &skep.StoredReceiver{Progress: &skep.ReceiverProgress{Told: []string{"m1"}}}
	checkStoredResource(t, storedResource(t, "skep.receiver", "StoredReceiver", payload), ReceiverOf, want)
}

func TestStoredFormatOfUnattendedUpdates(t *testing.T) {
	t.Parallel()
	const payload = "0a027531120473686f701a110a0773686f705f6462120664623a31406222110a0773686f705f6462120664623a3140612a02080130083a0208024005" +
		"480150015a0763726173686564620570616e69636a08726f6c6c6261636b70037804a00102aa01180a027531221212106175746f6d61746963207570" +
		"64617465b2010d0a0773686f705f646212026e31b80101c00101ca01020805d2010a73686f705f70726f7879da010873686f705f776562e201077772" +
		"697474656e"
	want := &skep.UnattendedUpdate{
		Id: "u1", Stack: "shop", Images: map[string]string{"shop_db": "db:1@b"}, FormerImages: map[string]string{"shop_db": "db:1@a"},
		StartedAt: atSecond(1), Phase: skep.UnattendedUpdate_RESUMING, PhaseSince: atSecond(2), Outcome: skep.UnattendedUpdate_NEEDS_OWNER,
		ImageStarted: true, ImageFailed: true, Cause: "crashed", Log: "panic", Command: "rollback", FormerRevision: 3, Revision: 4,
		Pieces: 2, Draft: &skep.StackDeploy{Id: "u1", Caller: &skep.CallerMetadata{Name: UpdateAuthor}},
		Pulls:       []*skep.PlannedPull{{Service: "shop_db", NodeId: "n1"}},
		NeedsBackup: true, Uploaded: true, BackupOrder: atSecond(5),
		Untouched: []string{"shop_proxy"}, Stopped: []string{"shop_web"}, ReturnObstacle: "written",
	}
	checkStoredResource(t, storedResource(t, "skep.unattended-update", "UnattendedUpdate", payload), UnattendedUpdateOf, want)
	if got := UnattendedUpdateID("shop"); got != "skep.unattended-update.348b6444d256f5b68fb4e3f7" {
		t.Errorf("the resource now has the ID %s", got)
	}
}

func TestStoredFormatOfTheStepsOfUnattendedUpdates(t *testing.T) {
	t.Parallel()
	for number, want := range []string{"UNKNOWN", "PREPARING", "PAUSING", "HOLDING", "STOPPING", "SAVING", "DEPLOYING", "RETURNING", "RESUMING", "ENDED"} {
		if got := skep.UnattendedUpdate_Phase(number).String(); got != want {
			t.Errorf("phase %d is %s, want %s", number, got, want)
		}
	}
	for number, want := range []string{"PENDING", "UPDATED", "UNCHANGED", "UNDONE", "RETURNED", "NEEDS_OWNER", "SUPERSEDED"} {
		if got := skep.UnattendedUpdate_Outcome(number).String(); got != want {
			t.Errorf("outcome %d is %s, want %s", number, got, want)
		}
	}
}

func TestStoredFormatOfSiteHolds(t *testing.T) {
	t.Parallel()
	const payload = "0a0473686f70120275311a0873686f705f6170691a0873686f705f776562220208012801320873686f705f6170693a020802"
	want := &skep.SiteHold{
		Stack: "shop", Id: "u1", Services: []string{"shop_api", "shop_web"}, BeganAt: atSecond(1),
		Settled: true, Unconfirmed: []string{"shop_api"}, ReleasedAt: atSecond(2),
	}
	checkStoredResource(t, storedResource(t, "skep.site-hold", "SiteHold", payload), SiteHoldOf, want)
	if got := SiteHoldID("shop"); got != "skep.site-hold.348b6444d256f5b68fb4e3f7" {
		t.Errorf("the resource now has the ID %s", got)
	}
}

func TestStoredFormatOfDeploysThatProtectData(t *testing.T) {
	t.Parallel()
	const payload = "2a09b00401c00c01c80c018a01120a0773686f705f6462a80101900304d00c018a01170a0873686f705f776562c80c01da0c0773686f705f6462c20c" +
		"0773686f705f6462e212330a0773686f705f646210011a0873686f705f6a6f62220208012a180a0873686f705f7765623a0c08ae0210ad0220c80128" +
		"9103"
	baseline := &skep.SiteBaseline{TaskStatus: 302, ProxyStatus: 301, TaskTargetStatus: 200, ProxyTargetStatus: 401}
	want := &skep.StackDeploy{
		Options: &skep.DeployOptions{Backup: true, BackupIsDefault: true, BackupIsOverdue: true},
		Saved:   []string{"shop_db"},
		Services: []*skep.DeployedService{
			{Name: "shop_db", MayMigrate: true, Spared: true, SpareReason: skep.DeployedService_UNSAVED_DATA},
			{Name: "shop_web", OwnCode: true, UnsavedWriters: []string{"shop_db"}},
		},
		Unattended: &skep.UnattendedDeploy{
			Updated: []string{"shop_db"}, Held: true, Deferred: []string{"shop_job"}, WatchedSince: atSecond(1),
			Sites: []*skep.AwaitedSite{{Service: "shop_web", Baseline: baseline}},
		},
	}
	checkStoredResource(t, storedResource(t, "skep.deploy", "StackDeploy", payload), DeployOf, want)
}

func TestStoredFormatOfComposeSettingsInDeployFiles(t *testing.T) {
	t.Parallel()
	const payload = "0a050a03e012010a6a2a68a201022001aa01230a215a140a042f617070120c30313233343536373839616262062f6361636865e00301da0a230a0b38" +
		"3038303a38302f7463700a0935333a35332f756470120935333a35332f756470c80b01d20b0e3230323631323331323335393539a010010a052a03a0" +
		"1002"
	image := &skep.ImageVolumes{Fingerprints: map[string]string{"/app": "0123456789ab"}, Unexamined: []string{"/cache"}, ServesNothing: true}
	service := &skep.StackService{
		Buildable: true, Renewal: "20261231235959", Restart: skep.StackService_NEVER, MountFacts: &skep.MountFacts{Image: image},
		PortModes: &skep.PortModes{Unset: []string{"8080:80/tcp", "53:53/udp"}, Ipv4Only: []string{"53:53/udp"}},
		DependsOn: []*skep.StackDependency{{Restart: true}},
	}
	want := &skep.DeployFiles{Parts: []*skep.StackPart{
		{Part: &skep.StackPart_Options{Options: &skep.StackOptions{Unattended: true}}},
		{Part: &skep.StackPart_Service{Service: service}},
		{Part: &skep.StackPart_Service{Service: &skep.StackService{Restart: skep.StackService_ONLY_A_SERVER}}},
	}}
	checkStoredMessage(t, payload, want)
}

func TestStoredFormatOfUntouchedServicesInRollbacks(t *testing.T) {
	t.Parallel()
	const payload = "120473686f70f2010a73686f705f70726f7879"
	want := &skep.DataRollback{Stack: "shop", Untouched: []string{"shop_proxy"}}
	checkStoredResource(t, storedResource(t, "skep.data-rollback", "DataRollback", payload), DataRollbackOf, want)
}

func TestStoredFormatOfUnrequestedBackupsInStackHistories(t *testing.T) {
	t.Parallel()
	const payload = "0a0473686f70120c0801c20c020801e212020802"
	want := &skep.StackRevisions{
		Stack: "shop", Revisions: []*skep.StackRevision{{Number: 1, SavedByDefaultAt: atSecond(1), SavedUnattendedAt: atSecond(2)}},
	}
	if got := StackHistoryOf(storedResource(t, "skep.stack-history", "StackRevisions", payload)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStoredFormatOfPassesAndReadBacks(t *testing.T) {
	t.Parallel()
	const payload = "920304180540019203041806480192030c180748025001580162020801e2030a080610091a0467452301e80308f00304"
	want := &skep.BackupPlan{
		Updates: []*skep.UpdateBackup{
			{Run: 5, ByDefault: true},
			{Run: 6, Pass: skep.UpdateBackup_FIRST},
			{Run: 7, Pass: skep.UpdateBackup_LAST, Ready: true, WritersStopped: true, SavedOrder: atSecond(1)},
		},
		ReadBack: &skep.BackupReadBack{Run: 6, Sequence: 9, EarlierFiles: []uint32{0x01234567}}, RepairFrom: 8, AwaitedRun: 4,
	}
	checkStoredResource(t, storedResource(t, "skep.backup-plan", "BackupPlan", payload), BackupPlanOf, want)
}

func TestStoredFormatOfTunnelReports(t *testing.T) {
	t.Parallel()
	const payload = "0a026e314a530a0d686173206e6f20656e67696e6512180a026b31120831302e302e302e311a0831302e302e312e3118012001280130dc0b3a060a02" +
		"6b3220013a060a026b3320023a060a026b342003408c0b4a0462757379"
	want := &skep.HostNetwork{NodeId: "n1", Wireguard: &skep.WireGuardReport{
		Unavailable: "has no engine", Self: &skep.WireGuardPeer{PublicKey: "k1", Addr: "10.0.0.1", DataPathAddr: "10.0.1.1"},
		Joining: true, Userspace: true, PathEncrypted: true, PathMtu: 1500, Mtu: 1420, Problem: "busy",
		Peers: []*skep.WireGuardPeer{
			{PublicKey: "k2", Stage: skep.WireGuardPeer_PROBING},
			{PublicKey: "k3", Stage: skep.WireGuardPeer_ROUTED},
			{PublicKey: "k4", Stage: skep.WireGuardPeer_SEALED},
		},
	}}
	checkStoredResource(t, storedResource(t, "skep.host-network", "HostNetwork", payload), HostNetworkOf, want)
}

func TestStoredFormatOfTunnelTrials(t *testing.T) {
	t.Parallel()
	const payload = "1a0a0a026e3112026e323801"
	want := &skep.NetworkFindings{Trials: []*skep.ProbedLink{{FromNodeId: "n1", ToNodeId: "n2", Encrypted: true}}}
	checkStoredResource(t, storedResource(t, "skep.network-findings", "NetworkFindings", payload), NetworkFindingsOf, want)
}

func TestStoredFormatOfRestoredClaims(t *testing.T) {
	t.Parallel()
	const payload = "0a0464617461d00101d80107"
	want := &skep.VolumeClaim{Volume: "data", UsedInDoubt: true, LastDescendant: 7}
	checkStoredResource(t, storedResource(t, "skep.volume-claim", "VolumeClaim", payload), VolumeClaimOf, want)
}

func TestStoredFormatOfRestoredInventories(t *testing.T) {
	t.Parallel()
	const payload = "0a026e3112270a120a0973686f705f64617461ba090473686f70fa051048015a08706f737467726573620208014001"
	want := &skep.NodeInventory{NodeId: "n1", Restored: true, Report: &skep.VolumeReport{
		Volumes:   []*skep.ReportedVolume{{Name: "shop_data", Project: "shop"}},
		ImageUses: []*skep.ImageUse{{Repository: "postgres", Restored: true, SavedAt: atSecond(1)}},
	}}
	checkStoredResource(t, storedResource(t, "skep.inventory", "NodeInventory", payload), InventoryOf, want)
}

func TestStoredFormatOfLiveFilesAndExternalVolumes(t *testing.T) {
	t.Parallel()
	const payload = "120873686f705f77656232046461746132056d656469613a056d65646961e2031f0a026e31120a2f73686f702f636f6e661a092f6574632f636f6e66" +
		"22026331"
	want := &skep.ServiceMounts{
		Service: "shop_web", LastSources: []string{"data", "media"}, ExternalSources: []string{"media"},
		LiveFiles: []*skep.LiveFile{{NodeId: "n1", Path: "/shop/conf", Target: "/etc/conf", ConfigId: "c1"}},
	}
	checkStoredResource(t, storedResource(t, "skep.service-mounts", "ServiceMounts", payload), ServiceMountsOf, want)
}

func TestStoredFormatOfHandBuiltImages(t *testing.T) {
	t.Parallel()
	const payload = "a201026e31"
	want := &skep.ShippedImage{BuiltOn: "n1"}
	checkStoredResource(t, storedResource(t, "skep.image", "ShippedImage", payload), ShippedImageOf, want)
}
