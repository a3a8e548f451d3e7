package cli

import (
	"io"
	"strings"
	"testing"

	"skep/api/skep"
)

func TestPruneSaysWhyNoImageCanBeRemoved(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	c := &console{Streams: Streams{Out: io.Discard, Err: &out}}
	err := c.printPrune(&skep.PruneImagesResponse{Nodes: []*skep.NodePrune{{Hostname: "a"}}}, false)
	if err != nil || !strings.Contains(out.String(), "less than a day ago") {
		t.Errorf("got %q and %v", out.String(), err)
	}
}
