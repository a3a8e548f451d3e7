package mirror

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protodelim"

	"skep/api/skep"
)

// copier copies one directory to another.
type copier struct {
	*testing.T
	source Source
	stage  Stage
	target string
	// limit cuts the stream after that many bytes, unless it is 0.
	limit int64
}

func newCopier(t *testing.T) *copier {
	t.Parallel()
	dir := t.TempDir()
	c := &copier{
		T: t, source: Source{Dir: filepath.Join(dir, "source"), Progress: func(uint64) {}},
		stage: Stage{Dir: filepath.Join(dir, "stage"), Boot: "1"}, target: filepath.Join(dir, "target"),
	}
	c.check(os.Mkdir(c.source.Dir, 0o750), os.Mkdir(c.target, 0o755))
	return c
}

func (c *copier) check(errs ...error) {
	c.Helper()
	if err := errors.Join(errs...); err != nil {
		c.Fatal(err)
	}
}

func (c *copier) path(name string) string { return filepath.Join(c.source.Dir, name) }

func (c *copier) write(name string, offset int64, data []byte) {
	c.Helper()
	f, err := os.OpenFile(c.path(name), os.O_CREATE|os.O_WRONLY, 0o644)
	c.check(err)
	_, err = f.WriteAt(data, offset)
	c.check(err, f.Close())
}

func (c *copier) try(last bool) (uint64, error) {
	instructions, send := io.Pipe()
	answers, answer := io.Pipe()
	received := make(chan error)
	go func() {
		in := struct {
			io.Reader
			io.Closer
		}{instructions, instructions}
		if c.limit > 0 {
			in.Reader = io.LimitReader(instructions, c.limit)
		}
		err := Receive(c.Context(), c.stage, last, in, answer)
		answer.Close()
		received <- err
	}()
	source := c.source
	if source.Last = last; source.Now.IsZero() {
		source.Now = time.Now()
	}
	sent, err := Send(c.Context(), source, answers, send)
	send.Close()
	answers.Close()
	return sent, errors.Join(err, <-received)
}

func (c *copier) pass(last bool) uint64 {
	c.Helper()
	sent, err := c.try(last)
	c.check(err)
	return sent
}

// finish runs the last pass, and compares the result with the source.
func (c *copier) finish() uint64 {
	c.Helper()
	want := c.describe(c.source.Dir)
	sent := c.pass(true)
	c.check(c.stage.Install(c.target), c.stage.Install(c.target))
	for dir, what := range map[string]string{c.target: "the copy", c.source.Dir: "the source afterwards"} {
		if got := c.describe(dir); got != want {
			c.Fatalf("%s:\n%s\nwant:\n%s", what, got, want)
		}
	}
	return sent
}

// describe lists a tree without any code of the package.
func (c *copier) describe(dir string) string {
	var text strings.Builder
	firstName := map[uint64]string{}
	c.check(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var s unix.Stat_t
		c.check(err, unix.Lstat(path, &s))
		name := strings.TrimPrefix(path, dir)
		if firstName[s.Ino] == "" {
			firstName[s.Ino] = name
		}
		target, _ := os.Readlink(path)
		fmt.Fprintf(&text, "%q =%q %o %d:%d links %d rdev %d %v -> %q", name, firstName[s.Ino], s.Mode, s.Uid, s.Gid, s.Nlink, s.Rdev, s.Mtim, target)
		list, value := make([]byte, 4096), make([]byte, 4096)
		n, _ := unix.Llistxattr(path, list)
		for _, attribute := range slices.Sorted(strings.SplitSeq(string(list[:max(n, 0)]), "\x00")) {
			if n, err := unix.Lgetxattr(path, attribute, value); err == nil {
				fmt.Fprintf(&text, " %s=%x", attribute, value[:n])
			}
		}
		if d.Type().IsRegular() {
			fmt.Fprintf(&text, " %v size %d %s", s.Atim, s.Size, c.extents(path))
		}
		text.WriteString("\n")
		return nil
	}))
	return text.String()
}

func (c *copier) extents(path string) (text string) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOATIME, 0)
	c.check(err)
	defer f.Close()
	for end := int64(0); ; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if err != nil {
			return text
		}
		end, err = f.Seek(start, unix.SEEK_HOLE)
		sum := sha256.New()
		_, copyErr := io.Copy(sum, io.NewSectionReader(f, start, end-start))
		c.check(err, copyErr)
		text += fmt.Sprintf("[%d,%d %.6x]", start, end, sum.Sum(nil))
	}
}

func random(seed byte, n int) []byte {
	data := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(data)
	return data
}

func TestCopyIsExact(t *testing.T) {
	c := newCopier(t)
	c.check(os.MkdirAll(c.path("a/b/empty"), 0o755))
	c.write("a/large", 0, random(1, 3*chunkSize+17))
	c.write("zeros", 0, make([]byte, 3*blockSize))
	c.write("sparse", 1<<36, []byte("far"))
	c.write("sparse", 5*blockSize, []byte("near"))
	c.write("empty", 0, nil)
	c.write("only a hole", 0, nil)
	c.write("\xff\n-name", 0, []byte("x"))
	c.check(os.Truncate(c.path("only a hole"), 1<<30),
		os.Link(c.path("a/large"), c.path("a/b/second name")),
		os.Symlink("missing", c.path("dangling")), os.Link(c.path("dangling"), c.path("a/dangling too")),
		unix.Mkfifo(c.path("pipe"), 0o640), unix.Mknod(c.path("socket"), unix.S_IFSOCK|0o755, 0),
		os.Chtimes(c.path("empty"), time.Unix(-5, 1), time.Unix(1e9, 999_999_999)))
	acl := []byte("\x02\x00\x00\x00\x01\x00\x07\x00\xff\xff\xff\xff\x02\x00\x04\x00\x2a\x00\x00\x00" +
		"\x04\x00\x05\x00\xff\xff\xff\xff\x10\x00\x05\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff")
	for _, err := range []error{
		unix.Setxattr(c.path("zeros"), "user.note", []byte{0, 1}, 0), unix.Setxattr(c.path("a"), "user.empty", nil, 0),
		unix.Setxattr(c.path("zeros"), "system.posix_acl_access", acl, 0),
		unix.Setxattr(c.path("a"), "system.posix_acl_default", acl, 0),
	} {
		if !errors.Is(err, unix.ENOTSUP) {
			c.check(err)
		}
	}
	if os.Geteuid() == 0 {
		c.check(os.Chown(c.source.Dir, 999, 998), os.Chown(c.path("a/large"), 70000, 5), os.Lchown(c.path("dangling"), 7, 8),
			unix.Lsetxattr(c.path("dangling"), "trusted.note", []byte("x"), 0),
			unix.Mknod(c.path("null"), unix.S_IFCHR|0o666, int(unix.Mkdev(1, 3))))
	}
	c.check(unix.Chmod(c.path("a/large"), 0o6755), unix.Chmod(c.path("a/b"), 0o3775))
	c.pass(false)
	if sent := c.finish(); sent != 0 {
		t.Errorf("the last pass sent %d bytes of an unchanged directory", sent)
	}
}

func TestLastPassSendsOnlyChangedBlocks(t *testing.T) {
	c := newCopier(t)
	c.write("table", 0, random(1, 4*chunkSize))
	c.write("log", 0, random(2, chunkSize))
	c.pass(false)
	before, err := os.Stat(c.path("table"))
	c.write("table", chunkSize+1, []byte("changed"))
	c.check(err, os.Chtimes(c.path("table"), time.Time{}, before.ModTime()), os.Rename(c.path("log"), c.path("log.1")))
	if sent := c.finish(); sent != blockSize {
		t.Errorf("sent %d bytes, want one block", sent)
	}
}

// A write to a page that is already dirty changes no timestamp.
func TestWriteThroughAMappingIsCopied(t *testing.T) {
	c := newCopier(t)
	c.write("mapped", 0, random(1, blockSize))
	f, err := os.OpenFile(c.path("mapped"), os.O_RDWR, 0)
	c.check(err)
	page, err := unix.Mmap(int(f.Fd()), 0, blockSize, unix.PROT_WRITE|unix.PROT_READ, unix.MAP_SHARED)
	c.check(err, f.Close())
	page[0]++
	c.awaitNextTick("mapped")
	c.source.Now = time.Now().Add(time.Hour) // so that every ctime is old
	c.pass(false)
	page[0]++
	c.check(unix.Munmap(page))
	c.finish()
}

// awaitNextTick returns once a write would give a file another ctime.
func (c *copier) awaitNextTick(name string) {
	var file, probe unix.Stat_t
	c.check(unix.Stat(c.path(name), &file))
	for probe.Ctim.Nano() <= file.Ctim.Nano() {
		c.check(os.Chmod(c.target, 0o755), unix.Stat(c.target, &probe))
	}
}

func TestStampsDoNotOutliveTheBoot(t *testing.T) {
	c := newCopier(t)
	c.write("file", 0, random(1, blockSize))
	c.source.Now = time.Now().Add(time.Hour)
	c.pass(false)
	c.stage.Boot = "2"
	if sent := c.finish(); sent != blockSize {
		t.Errorf("sent %d bytes, want the whole file", sent)
	}
}

func TestRandomChangesAndInterruptions(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c, r := newCopier(t), rand.New(rand.NewPCG(seed, 0))
			name := func() string { return fmt.Sprint(r.IntN(4)) }
			change := func() {
				switch offset := r.Int64N(3 * chunkSize); r.IntN(8) {
				case 0:
					os.Remove(c.path(name()))
				case 1:
					os.Link(c.path(name()), c.path(name()))
				case 2:
					os.Rename(c.path(name()), c.path(name()))
				case 3:
					os.Truncate(c.path(name()), offset)
				case 4:
					if f, err := os.OpenFile(c.path(name()), os.O_WRONLY, 0); err == nil {
						unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, 1+r.Int64N(chunkSize))
						f.Close()
					}
				default:
					c.write(name(), offset, random(byte(r.Int()), r.IntN(2*chunkSize)))
				}
			}
			for range 4 {
				for range 8 {
					change()
				}
				c.source.Progress = func(uint64) { change() }
				c.limit = r.Int64N(2) * r.Int64N(4*chunkSize)
				last := r.IntN(3) == 0
				if _, err := c.try(last); c.limit == 0 && !last {
					c.check(err)
				}
			}
			c.source.Progress, c.limit = func(uint64) {}, 0
			c.finish()
		})
	}
}

func TestMoreFilesThanTheWindow(t *testing.T) {
	c := newCopier(t)
	for i := range 3 * window {
		c.write(fmt.Sprint(i), 0, random(byte(i), i))
	}
	c.pass(false)
	c.check(os.Remove(c.path("7")))
	c.finish()
}

func TestLinksAreNeverFollowed(t *testing.T) {
	c := newCopier(t)
	outside := t.TempDir()
	secret := filepath.Join(outside, "secret")
	c.check(os.WriteFile(secret, random(1, blockSize), 0o600),
		os.Symlink(outside, c.path("directory")), os.Symlink(secret, c.path("file")))
	for _, name := range []string{"a", "b"} {
		c.write(name, 0, []byte{1})
	}
	before := c.describe(outside)
	// Both files become links after the walk has seen them, and one of them before it is read.
	c.source.Progress = func(uint64) {
		for _, name := range []string{"a", "b"} {
			c.check(os.Remove(c.path(name)), os.Symlink(secret, c.path(name)))
		}
	}
	sent := c.pass(false)
	c.source.Progress = func(uint64) {}
	if sent += c.finish(); sent != 2 {
		t.Errorf("sent %d bytes, want only the 2 that were in the directory", sent)
	}
	if after := c.describe(outside); after != before {
		t.Errorf("the target of the links changed:\n%s\nwas:\n%s", after, before)
	}
}

func TestWriteDuringTheLastPassFailsIt(t *testing.T) {
	c := newCopier(t)
	c.write("file", 0, []byte("first"))
	c.source.Progress = func(uint64) { c.write("file", 0, []byte("second")) }
	if _, err := c.try(true); !errors.Is(err, ErrChanged) {
		t.Errorf("got %v, want ErrChanged", err)
	}
	if err := c.stage.Install(c.target); err == nil {
		t.Error("an unverified copy was installed")
	}
}

// A prune of the staging volume can fail halfway, because the pass keeps adding files.
func TestStageThatWasPartlyDeletedIsNotInstalled(t *testing.T) {
	c := newCopier(t)
	c.write("file", 0, []byte("data"))
	c.pass(true)
	c.check(filepath.WalkDir(c.stage.Dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() { // the directories were busy, and the link came later
			return os.Remove(path)
		}
		return err
	}))
	if err := c.stage.Install(c.target); err == nil {
		t.Error("a copy that lacks files was installed")
	}
	c.finish()
}

func TestAttributesOfTheFileSystemAreNotCopied(t *testing.T) {
	for name, want := range map[string]bool{
		"trusted.SGI_ACL_FILE": true, "trusted.SGI_ACL_DEFAULT": true, "btrfs.compression": true,
		"system.posix_acl_access": false, "trusted.note": false, "user.btrfs.note": false,
	} {
		if got := ofFileSystem([]byte(name)); got != want {
			t.Errorf("%s: got %t, want %t", name, got, want)
		}
	}
}

func TestReceiverRejectsMalformedInstructions(t *testing.T) {
	entry := func(name string, mode uint32) *skep.CopyInstruction {
		e := &skep.CopyEntry{Name: []byte(name), Mode: mode, Target: []byte("../.."), File: &skep.CopyFile{Inode: uint64(mode)}}
		return &skep.CopyInstruction{Instruction: &skep.CopyInstruction_Entry{Entry: e}}
	}
	patch := &skep.CopyInstruction{Instruction: &skep.CopyInstruction_Patch{Patch: &skep.CopyPatch{Data: []byte("x")}}}
	for name, instructions := range map[string][]*skep.CopyInstruction{
		"a path":            {entry("../../out", unix.S_IFREG)},
		"the parent":        {entry("..", unix.S_IFDIR)},
		"a file in a link":  {entry("link", unix.S_IFLNK), entry("out", unix.S_IFREG)},
		"a write to a link": {entry("link", unix.S_IFLNK), patch},
		"an early end":      {{Instruction: &skep.CopyInstruction_End{End: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCopier(t)
			var stream bytes.Buffer
			for _, i := range append([]*skep.CopyInstruction{entry(".", unix.S_IFDIR)}, instructions...) {
				protodelim.MarshalTo(&stream, i)
			}
			if err := Receive(t.Context(), c.stage, true, io.NopCloser(&stream), io.Discard); !errors.Is(err, errMalformed) {
				t.Errorf("got %v, want errMalformed", err)
			}
		})
	}
}

func TestSingleFile(t *testing.T) {
	c := newCopier(t)
	c.write("app.conf", 0, []byte("first"))
	c.source.Dir = c.path("app.conf")
	c.pass(false)
	c.check(os.WriteFile(c.source.Dir, []byte("the second"), 0o600), os.Chmod(c.source.Dir, 0o640))
	want := c.describe(c.source.Dir)
	c.pass(true)
	c.check(c.stage.Replace(c.target, c.target+".old"))
	if got := c.describe(c.target); got != want || exists(c.target+".old") {
		t.Errorf("got:\n%s\nwant, and no copy of the empty directory:\n%s", got, want)
	}
}

func TestReplaceKeepsTheFormerFilesAndCanBeTakenBack(t *testing.T) {
	c := newCopier(t)
	kept := c.target + ".old"
	c.write("new", 0, []byte("new"))
	c.check(os.WriteFile(filepath.Join(c.target, "old"), nil, 0o600))
	if err := c.stage.Replace(c.target, kept); err == nil || exists(kept) {
		t.Fatalf("got %v without a verified copy", err)
	}
	c.pass(true)
	c.check(os.Rename(c.target, kept)) // as by a call that was interrupted
	for range 2 {
		c.check(c.stage.Replace(c.target, kept))
		if !exists(filepath.Join(c.target, "new")) || !exists(filepath.Join(kept, "old")) {
			t.Fatal("the copy is not in place, or the former files are gone")
		}
	}
	for range 2 {
		c.check(c.stage.TakeBack(c.target, kept))
		if !exists(filepath.Join(c.target, "old")) || exists(kept) {
			t.Fatal("the former files are not back")
		}
	}
}
