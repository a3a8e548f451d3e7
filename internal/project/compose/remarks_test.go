package compose

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
)

func TestFrequentRemarksAreNotes(t *testing.T) {
	t.Parallel()
	const file = `services: {web: {image: a, container_name: site, restart: "no", volumes: ["/srv:/srv:z"]}}`
	stack := loadShop(t, t.TempDir(), file, true, Swarm{})
	if len(stack.Warnings) != 2 {
		t.Fatalf("got the remarks %q, want two", stack.Warnings)
	}
	for _, w := range stack.Warnings {
		if !w.Neutral {
			t.Errorf("%q is a warning", w)
		}
	}
}

func TestTmpfsOfRootIsTheDefault(t *testing.T) {
	t.Parallel()
	const file = `services: {web: {image: a, tmpfs: ["/run:uid=0,gid=0,mode=1770"]}}`
	owned := loadShop(t, t.TempDir(), file, true, Swarm{}).Services[0].Spec
	plain := loadShop(t, t.TempDir(), strings.Replace(file, "uid=0,gid=0,", "", 1), true, Swarm{}).Services[0].Spec
	if !proto.Equal(owned, plain) {
		t.Errorf("got %v, want %v", owned, plain)
	}
}
