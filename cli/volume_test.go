package cli

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
)

func TestParseClusterVolume(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]*skep.VolumeMount{
		"data":              {Source: "data"},
		"data:ro":           {Source: "data", Readonly: true},
		"data:/var/lib/db":  {Source: "data", Target: "/var/lib/db"},
		"group:fast:tmp:ro": {Source: "group:fast", Target: "tmp", Readonly: true},
		"":                  nil,
		"group:":            nil,
		":/data":            nil,
	} {
		got, err := parseClusterVolume(in)
		if (err != nil) != (want == nil) || !proto.Equal(got, want) {
			t.Errorf("%q: got %v, %v; want %v", in, got, err, want)
		}
	}
}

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
