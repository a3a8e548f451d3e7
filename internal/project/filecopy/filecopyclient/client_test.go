package filecopyclient

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"google.golang.org/grpc"

	"skep/api/skep"
)

// archiveOf builds an archive from entries such as "dir/", "file", "symlink -> target" and "hardlink => target".
func archiveOf(t *testing.T, entries ...string) []byte {
	t.Helper()
	var content bytes.Buffer
	w := tar.NewWriter(&content)
	for _, entry := range entries {
		h := &tar.Header{Name: entry, Mode: 0o750, Typeflag: tar.TypeReg}
		if name, target, isSymlink := strings.Cut(entry, " -> "); isSymlink {
			h.Name, h.Linkname, h.Typeflag = name, target, tar.TypeSymlink
		} else if name, target, isHardLink := strings.Cut(entry, " => "); isHardLink {
			h.Name, h.Linkname, h.Typeflag = name, target, tar.TypeLink
		} else if strings.HasSuffix(entry, "/") {
			h.Typeflag = tar.TypeDir
		} else {
			h.Size = 3
		}
		if err := w.WriteHeader(h); err != nil {
			t.Fatal(err)
		}
		w.Write([]byte("new")[:h.Size])
	}
	w.Close()
	return content.Bytes()
}

// node is a session that sends an archive, and then confirms it unless it is lost.
type node struct {
	skep.FileCopiesClient
	grpc.ClientStream
	ctx     context.Context
	outputs []*skep.TunnelOutput
	// waits keeps the session open after the outputs.
	waits    bool
	sawEnded bool
}

func sending(content []byte, isLost bool) *node {
	n := &node{outputs: []*skep.TunnelOutput{
		{Output: &skep.TunnelOutput_Started{}},
		{Output: &skep.TunnelOutput_Stderr{Stderr: []byte("null\n")}},
		{Output: &skep.TunnelOutput_Stdout{Stdout: content}},
	}}
	if !isLost {
		n.outputs = append(n.outputs, &skep.TunnelOutput{Output: &skep.TunnelOutput_Exit{}})
	}
	return n
}

func (n *node) Copy(ctx context.Context, _ ...grpc.CallOption) (skep.FileCopies_CopyClient, error) {
	n.ctx = ctx
	return n, nil
}

func (n *node) Context() context.Context { return n.ctx }

func (n *node) Send(r *skep.CopyRequest) error {
	n.sawEnded = n.sawEnded || r.GetInput().GetEnd()
	return nil
}

func (n *node) Recv() (*skep.TunnelOutput, error) {
	if len(n.outputs) == 0 {
		if n.waits {
			<-n.ctx.Done()
		}
		return nil, io.EOF
	}
	next := n.outputs[0]
	n.outputs = n.outputs[1:]
	return next, nil
}

// describeTree returns the mode and the content of everything in root, except for the path skipped.
func describeTree(t *testing.T, root, skipped string) map[string]string {
	t.Helper()
	tree := map[string]string{}
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || strings.HasPrefix(name+"/", skipped+"/") {
			return err
		}
		info, err := entry.Info()
		content, _ := os.ReadFile(name)
		tree[name] = info.Mode().String() + string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

func TestDownloadFollowsDockersRules(t *testing.T) {
	t.Parallel()
	file, folder, contents := []string{"f"}, []string{"d/", "d/f", "d/h => d/f"}, []string{"./", "./f"}
	for _, c := range []struct {
		source      string
		entries     []string
		local, want string // want is "" for an error
	}{
		{"/f", file, "new", "new"}, {"/f", file, "file", "file"}, {"/f", file, "dir", "dir/f"},
		{"/f", file, "new/", ""}, {"/f", file, "missing/new", ""}, {"/link", file, "dir", "dir/link"},
		{"/d", folder, "new", "new/h"}, {"/d/", folder, "new/", "new/f"}, {"/d", folder, "dir", "dir/d/h"}, {"/d", folder, "file", ""},
		{"/d/.", contents, "dir", "dir/f"}, {"/d/.", contents, "new", "new/f"}, {"/", []string{"/", "/f"}, "dir", "dir/f"},
		{"/socket", nil, "new", ""},
	} {
		root := t.TempDir()
		os.Mkdir(root+"/dir", 0o755)
		os.WriteFile(root+"/file", []byte("old"), 0o644)
		remote := Remote{Client: sending(archiveOf(t, c.entries...), false), Path: c.source}
		err := remote.Download(t.Context(), root+"/"+c.local, nil)
		if (err != nil) != (c.want == "") {
			t.Errorf("%v: got the error %v", c, err)
		}
		if got := describeTree(t, root, root+"/none")[root+"/"+c.want]; c.want != "" && got != "-rwxr-x---new" {
			t.Errorf("%v: got %q", c, got)
		}
	}
}

func TestDownloadStaysInItsDestination(t *testing.T) {
	t.Parallel()
	for name, entries := range map[string][]string{
		"dots":                      {"d/", "d/../sibling"},
		"dots at the top":           {"../", "../sibling"},
		"another top":               {"d/", "sibling"},
		"an absolute name":          {"d/", "ROOT/sibling"},
		"a second file":             {"d", "sibling"},
		"a relative link":           {"d/", "d/up -> ..", "d/up/sibling"},
		"an absolute link":          {"d/", "d/up -> ROOT", "d/up/sibling"},
		"a link to the root":        {"d/", "d/up -> /", "d/up/sibling"},
		"a link at the top":         {"d -> .", "d/sibling"},
		"a link in place of d":      {"d/", "d -> .", "d/sibling"},
		"a file over a link":        {"d/", "d/f -> ../sibling", "d/f"},
		"a hard link":               {"d/", "d/h => sibling", "d/h"},
		"a hard link with dots":     {"d/", "d/h => d/../sibling"},
		"a hard link at the top":    {"d => sibling"},
		"a hard link through links": {"d/", "d/up -> ..", "d/h => d/up/sibling"},
		"a hard link to a link":     {"d/", "d/l -> ../sibling", "d/h => d/l"},
	} {
		for _, exists := range []bool{false, true} {
			root := t.TempDir()
			local := root + "/out"
			if exists {
				os.Mkdir(local, 0o755)
			}
			os.WriteFile(root+"/sibling", []byte("old"), 0o600)
			var rooted []string
			for _, entry := range entries {
				rooted = append(rooted, strings.ReplaceAll(entry, "ROOT", root))
			}
			before := describeTree(t, root, local)
			err := Remote{Client: sending(archiveOf(t, rooted...), false), Path: "/d"}.Download(t.Context(), local, nil)
			if after := describeTree(t, root, local); !maps.Equal(before, after) {
				t.Errorf("%s, with the error %v: %v became %v", name, err, before, after)
			}
		}
	}
}

func TestIncompleteDownloadFails(t *testing.T) {
	t.Parallel()
	const block = 512
	whole := archiveOf(t, "d/", "d/f", "d/g")
	for name, session := range map[string]func() *node{
		"lost before the confirmation": func() *node { return sending(whole, true) },
		"lost between two files":       func() *node { return sending(whole[:3*block], true) },
		"a file has shrunk":            func() *node { return sending(whole[:2*block+1], false) },
	} {
		if (Remote{Client: session(), Path: "/d"}).Download(t.Context(), t.TempDir(), nil) == nil {
			t.Errorf("%s: the copy to a folder succeeded", name)
		}
		if (Remote{Client: session(), Path: "/d"}).DownloadArchive(t.Context(), io.Discard, nil) == nil {
			t.Errorf("%s: the copy to standard output succeeded", name)
		}
	}
	var out bytes.Buffer
	if err := (Remote{Client: sending(whole, false), Path: "/d"}).DownloadArchive(t.Context(), &out, nil); err != nil || !bytes.Equal(out.Bytes(), whole) {
		t.Errorf("got %d of %d bytes, and %v", out.Len(), len(whole), err)
	}
}

func TestIncompleteUploadFails(t *testing.T) {
	t.Parallel()
	if (Remote{Client: sending(nil, true)}).UploadArchive(t.Context(), strings.NewReader("x"), false) == nil {
		t.Error("a lost session succeeded")
	}
	broken, n := errors.New("broken disk"), sending(nil, true)
	n.waits = true
	if err := (Remote{Client: n}).UploadArchive(t.Context(), iotest.ErrReader(broken), false); !errors.Is(err, broken) || n.sawEnded {
		t.Errorf("got %v; the node saw the end of the input: %v", err, n.sawEnded)
	}
}
