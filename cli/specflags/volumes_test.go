package specflags

import (
	"testing"

	"google.golang.org/protobuf/proto"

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
