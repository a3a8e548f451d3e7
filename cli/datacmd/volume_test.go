package datacmd

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

func TestParseAccess(t *testing.T) {
	t.Parallel()
	got, err := parseAccess("multi", "onewriter", "block")
	want := &api.VolumeAccessMode{Scope: api.VolumeAccessMode_MULTI_NODE, Sharing: api.VolumeAccessMode_ONE_WRITER,
		AccessType: &api.VolumeAccessMode_Block{Block: &api.VolumeAccessMode_BlockVolume{}}}
	if err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	for flag, words := range map[string][3]string{"--scope": {"x", "none", "mount"}, "--sharing": {"single", "x", "mount"}, "--type": {"single", "none", "x"}} {
		if _, err := parseAccess(words[0], words[1], words[2]); err == nil || !strings.HasPrefix(err.Error(), flag) {
			t.Errorf("%v: %v", words, err)
		}
	}
}
