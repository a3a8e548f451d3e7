package layers

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/internal/images/shipped"
	"skep/internal/sys/vfs"
	"skep/model"
)

func open(t *testing.T, contents ...string) *Dir {
	d := Open(vfs.OS(), t.TempDir())
	d.Free = nil
	for _, content := range contents {
		if _, err := d.Put(shipped.Digest([]byte(content)), strings.NewReader(content), AtMost(100)); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func TestRefusedLayersLeaveNoFile(t *testing.T) {
	t.Parallel()
	d, digest := open(t), shipped.Digest([]byte("layer"))
	if _, err := d.Put(digest, strings.NewReader("layer"), AtMost(4)); model.KindOf(err) != model.Invalid {
		t.Errorf("oversized: %v", err)
	}
	if _, err := d.Put("sha256:../raft", strings.NewReader("layer"), AtMost(5)); model.KindOf(err) != model.Invalid {
		t.Errorf("invalid digest: %v", err)
	}
	d.Free = func() uint64 { return Reserve + 4 }
	if _, err := d.Put(digest, strings.NewReader("layer"), AtMost(5)); model.KindOf(err) != model.Exhausted {
		t.Errorf("full disk: %v", err)
	}
	if names, _ := d.fs.List(d.path); len(names) > 0 {
		t.Errorf("left %v", names)
	}
}

func TestSweepKeepsNeededAndRecentLayers(t *testing.T) {
	t.Parallel()
	d, needed := open(t, "needed", "unused"), shipped.Digest([]byte("needed"))
	for _, step := range []struct {
		after time.Duration
		left  int
	}{{Grace / 2, 2}, {2 * Grace, 1}} {
		err := d.Sweep(map[string]uint64{needed: 6}, time.Now().Add(step.after))
		if held, _ := d.List(); err != nil || len(held) != step.left || !slices.Contains(held, needed) {
			t.Errorf("after %v: %v, %v", step.after, held, err)
		}
	}
}

func TestArchive(t *testing.T) {
	t.Parallel()
	var archive bytes.Buffer
	digest, restored := shipped.Digest([]byte("layer")), open(t)
	if err := open(t, "layer", "other").WriteArchive(&archive, map[string]uint64{digest: 5}); err != nil {
		t.Fatal(err)
	}
	err := restored.ReadArchive(&archive)
	if held, _ := restored.List(); err != nil || !slices.Equal(held, []string{digest}) {
		t.Errorf("restored %v, %v", held, err)
	}
}
