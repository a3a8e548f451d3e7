package inventorynode

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/sys/vfs"
)

// Release 0.12.0 was the first to store this file.
func TestStoredFormatOfMoveRecords(t *testing.T) {
	t.Parallel()
	const payload = "0a310a0a2f73686f702f64617461122312210a0a2f73686f702f64617461120773686f705f6462180120073a026331420264310a170a0f636f707920" +
		"2f73686f702f646174611204120220640a200a0f736572766963652073686f705f6462120d120b120773686f705f64622064"
	marked := func(name string, mark *skep.VolumeMark) *skep.ReportedVolume {
		return &skep.ReportedVolume{Name: name, Record: &skep.VolumeRecord{Marks: []*skep.VolumeMark{mark}}}
	}
	want := &skep.MoveRecords{Records: []*skep.ReportedVolume{
		marked("/shop/data", &skep.VolumeMark{Source: "/shop/data", Service: "shop_db", Slot: 1, Generation: 7, SwarmId: "c1", DataId: "d1"}),
		marked("copy /shop/data", &skep.VolumeMark{Generation: 100}),
		marked("service shop_db", &skep.VolumeMark{Service: "shop_db", Generation: 100}),
	}}
	stored, err := hex.DecodeString(payload)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "skep-moves"), stored, 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := UpdateMoveRecords(vfs.OS(), dir, nil)
	if err != nil || !proto.Equal(&skep.MoveRecords{Records: got}, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	for _, record := range got {
		if !claims.IsMoveRecord(record.Name) {
			t.Errorf("%q is taken for the name of a volume", record.Name)
		}
	}
}
