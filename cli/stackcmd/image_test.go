package stackcmd

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/cli/output"
)

func TestPruneSaysWhatHoldsTheSpace(t *testing.T) {
	t.Parallel()
	kept := []*skep.UnprunedImage{
		{Id: "sha256:aaaaaaaaaaaaaaaa", Name: "db:1", SizeBytes: 3 << 30, Reason: skep.UnprunedImage_RUNNING_CONTAINER},
		{Id: "sha256:bbbbbbbbbbbbbbbb", SizeBytes: 2 << 30, Reason: skep.UnprunedImage_UNMANAGED},
	}
	for range maxListedImages + 2 {
		kept = append(kept, &skep.UnprunedImage{Id: "sha256:cccccccccccccccc", Name: "web:\x1b1", SizeBytes: 1 << 30, Reason: skep.UnprunedImage_NEEDED})
	}
	kept[2].StoppedContainers = []string{"web.1.t1", "web.1.t2"}
	var out, errOut strings.Builder
	c := &output.Console{Out: &out, Err: &errOut}
	err := printPrune(c, &skep.PruneImagesResponse{Nodes: []*skep.NodePrune{{Hostname: "a", Kept: kept}, {Hostname: "older"}}}, false)
	if err != nil || out.Len() > 0 {
		t.Errorf("got the error %v and the removed images %q", err, out.String())
	}
	rest := errOut.String()
	for _, want := range []string{
		"No image can be removed", "Images on a ",
		"not used by any task", "bbbbbbbbbbbb ", "2GiB  <none>", "cannot be pulled again",
		"for a rollback", "cccccccccccc ", "docker rm web.1.t1 web.1.t2\n", "and 2 more", "'docker image rm --force ID'",
		"In use", "3GiB  db:1", "swarmctl volume ls --size", "docker builder prune",
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or out of order in:\n%s", want, errOut.String())
		}
	}
	for _, unwanted := range []string{"older", "stopped containers", "\x1b"} {
		if strings.Contains(errOut.String(), unwanted) {
			t.Errorf("%q is in:\n%s", unwanted, errOut.String())
		}
	}
}
