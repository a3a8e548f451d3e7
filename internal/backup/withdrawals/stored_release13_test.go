package withdrawals

import (
	"bytes"
	"encoding/hex"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// Release 0.13.0 was the first to store this file. The key was made for this sample.
func TestStoredFormatOfAccessFiles(t *testing.T) {
	t.Parallel()
	const key = "AGE-SECRET-KEY-1FYWK2Y6JQDFAZXGYAWSWLWMW2ZVZZL2HUR37V5G9Z3YY6WD97TESXLV02S"
	const payload = "6167652d656e6372797074696f6e2e6f72672f76310a2d3e2058323535313920457555694b6778356c362f2b6a3939674a6c4e4c325075386353352f" +
		"726a39537a494c53523075514e51340a4e62486d4f6d787839587075774c6f5631674a344351615770496767307a314c534d5a4a39617548416d490a" +
		"2d2d2d204b5246767343346a4c2b41485455682b753056733778374c31366c72416b346162414f78412f797a456a6f0a5bafc671eae9a1cfc322e126" +
		"710519635eccbe10aeb28665554f624c281ad6cd0ec7a66e79ca8551a30e60578ab6353de8e0936209a3a08be5a850b45170999184fd803b4dba69ac" +
		"3e96d441f63f78fc5015e6cf16c4d723ddd0f7d4c0c41233ac2ff568f07ee03c1518e573f696"
	want := &skep.AccessRecord{
		Mark: &skep.BackupMark{SwarmId: "c1", Sequence: 3}, Version: 9,
		WorkerTokenDigest: digest("worker token"), ManagerTokenDigest: digest("manager token"),
	}
	stored, err := hex.DecodeString(payload)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := read(bytes.NewReader(stored), key); err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
