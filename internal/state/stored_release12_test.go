package state

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
)

// Release 0.12.0 was the first to store what the tests in this file read.

func TestStoredFormatOfProjectMachines(t *testing.T) {
	t.Parallel()
	const payload = "0a0473686f7012340a026e3112036f6e651a0831302e302e302e31220273312a0873686f705f776562320873686f705f6a6f623a0773686f705f6462" +
		"1a042f6e6673"
	want := &skep.ProjectMachines{
		Stack: "shop", NetworkPaths: []string{"/nfs"},
		Machines: []*skep.ProjectMachine{{
			NodeId: "n1", Hostname: "one", NodeAddr: "10.0.0.1", SwarmdId: "s1",
			Services: []string{"shop_web"}, PlannedServices: []string{"shop_job"}, ReleasedServices: []string{"shop_db"},
		}},
	}
	if got, _ := ProjectMachinesOf(storedResource(t, "skep.project-machines", "ProjectMachines", payload)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := ProjectMachinesID("shop"); got != "skep.project-machines.348b6444d256f5b68fb4e3f7" {
		t.Errorf("the resource now has the ID %s", got)
	}
}

func TestStoredFormatOfStackMoves(t *testing.T) {
	t.Parallel()
	const payload = "0a026d31222a0a0a2f73686f702f636f6e663a052f73686f704001480150015a0f0a052f73686f7010e80b18e8072064a2010473686f70a80101b201" +
		"042f6e6673b201042f737276ba01042f6e6673c201020864ca010873686f705f776562d201162f73686f702f636f6e662e7265706c616365642d6d31" +
		"da010a2f73686f702f64617461"
	want := &skep.VolumeMove{
		Id: "m1", Stack: "shop", CarriesServices: true, MovedAt: &timestamppb.Timestamp{Seconds: 100}, HeldServices: []string{"shop_web"},
		Volumes: []*skep.MovedVolume{{
			Name: "/shop/conf", ProjectPath: "/shop", IsFile: true, ReadOnly: true, ReplacesCopy: true,
			Parents: []*skep.ParentDirectory{{Path: "/shop", Mode: 0o2750, Uid: 1000, Gid: 100}},
		}},
		PresentPaths: []string{"/nfs", "/srv"}, SharedPaths: []string{"/nfs"},
		Replaced: []string{"/shop/conf.replaced-m1"}, OutdatedPaths: []string{"/shop/data"},
	}
	if got, _ := VolumeMoveOf(storedResource(t, "skep.volume-move", "VolumeMove", payload)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStoredFormatOfReportedMoveRecords(t *testing.T) {
	t.Parallel()
	const payload = "0a026e311226b209230a0a2f73686f702f6461746112121210120773686f705f646220072a0374776fb00901"
	record := &skep.VolumeRecord{Marks: []*skep.VolumeMark{{Service: "shop_db", Generation: 7, LeftFor: "two"}}}
	want := &skep.NodeInventory{
		NodeId: "n1", Report: &skep.VolumeReport{MoveRecords: []*skep.ReportedVolume{{Name: "/shop/data", Record: record, Present: true}}},
	}
	if got, _ := InventoryOf(storedResource(t, "skep.inventory", "NodeInventory", payload)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStoredFormatOfDataInStackHistories(t *testing.T) {
	t.Parallel()
	const payload = "0a0473686f70120d0801fa010208648002018802011207080c3001f001011a0d0a027231120208641a0308c801"
	savedAt, returnedAt := &timestamppb.Timestamp{Seconds: 100}, &timestamppb.Timestamp{Seconds: 200}
	want := &skep.StackRevisions{
		Stack: "shop",
		Revisions: []*skep.StackRevision{
			{Number: 1, SavedForUpdateAt: savedAt, SavedOwnData: true, KeptForBackup: true},
			{Number: 12, Rollback: true, WithData: true},
		},
		DataReturns: []*skep.DataReturn{{Id: "r1", To: savedAt, At: returnedAt}},
	}
	if got := StackHistoryOf(storedResource(t, "skep.stack-history", "StackRevisions", payload)); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStoredFormatOfPlacementInDeployFiles(t *testing.T) {
	t.Parallel()
	const payload = "0a070a05820a026e310a0f2a0daa0107e203042f6e6673d00a01"
	service := &skep.StackService{EndpointModeSet: true, MountFacts: &skep.MountFacts{NetworkPaths: []string{"/nfs"}}}
	want := &skep.DeployFiles{Parts: []*skep.StackPart{
		{Part: &skep.StackPart_Options{Options: &skep.StackOptions{NodeId: "n1"}}},
		{Part: &skep.StackPart_Service{Service: service}},
	}}
	checkStoredMessage(t, payload, want)
}

func TestStoredFormatOfEditedPathsInBackupContexts(t *testing.T) {
	t.Parallel()
	const payload = "82010a2f73686f702f636f6e66"
	want := &skep.BackupContext{EditedPaths: []string{"/shop/conf"}}
	checkStoredMessage(t, payload, want)
}

func TestStoredFormatOfSuppliedEndpointModes(t *testing.T) {
	t.Parallel()
	spec := &api.ServiceSpec{Annotations: &api.Annotations{Labels: map[string]string{"skep.stack.supplied-dnsrr": "true"}}}
	if !SuppliedDNSRR(spec) {
		t.Error("the label is not recognized")
	}
}
