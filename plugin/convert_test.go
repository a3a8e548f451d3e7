package plugin

import (
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"skep/api"
)

func TestAccessModeConversion(t *testing.T) {
	t.Parallel()
	const single, multi = api.VolumeAccessMode_SINGLE_NODE, api.VolumeAccessMode_MULTI_NODE
	for _, test := range []struct {
		scope   api.VolumeAccessMode_Scope
		sharing api.VolumeAccessMode_Sharing
		want    csi.VolumeCapability_AccessMode_Mode
	}{
		{single, api.VolumeAccessMode_NONE, csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		{single, api.VolumeAccessMode_READ_ONLY, csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY},
		{single, api.VolumeAccessMode_ALL, csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		{multi, api.VolumeAccessMode_NONE, csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		{multi, api.VolumeAccessMode_READ_ONLY, csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY},
		{multi, api.VolumeAccessMode_ONE_WRITER, csi.VolumeCapability_AccessMode_MULTI_NODE_SINGLE_WRITER},
		{multi, api.VolumeAccessMode_ALL, csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER},
	} {
		if got := mode(&api.VolumeAccessMode{Scope: test.scope, Sharing: test.sharing}); got != test.want {
			t.Errorf("%s, %s: %s, want %s", test.scope, test.sharing, got, test.want)
		}
	}
}
