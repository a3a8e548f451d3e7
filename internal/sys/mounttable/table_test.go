package mounttable

import (
	"slices"
	"testing"
)

func TestParseKeepsUnusualMounts(t *testing.T) {
	t.Parallel()
	got := Parse(`1 0 8:1 /a\040b /my\040disk rw shared:1 master:2 - ext4 /dev/sda1 rw,discard
2 1 0:2 / /dash rw - tmpfs - rw
3 1 0:3 / /unnamed rw - tmpfs  rw
rubbish
`)
	want := Table{
		{Point: "/my disk", Kind: "ext4", Root: "/a b", Options: "rw,discard"},
		{Point: "/dash", Kind: "tmpfs", Root: "/", Options: "rw"},
		{Point: "/unnamed", Kind: "tmpfs", Root: "/", Options: "rw"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
