package mirror

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protodelim"

	"skep/api/skep"
)

var errMalformed = errors.New("the sender's instructions are malformed")

// Receive is the other side of a pass of [Send]. It closes in, which must not leave the sender blocked.
func Receive(ctx context.Context, stage Stage, last bool, in io.ReadCloser, out io.Writer) error {
	defer in.Close()
	r := &receiver{last: last}
	defer r.close()
	if err := stage.open(r); err != nil {
		return err
	}
	questions := make(chan *skep.CopyFile, window)
	group, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, func() { in.Close() })()
	group.Go(func() error {
		// A small buffer lets the sender compare one part of a file while the next is read here.
		return (&answerer{files: r.files, out: bufio.NewWriter(out)}).run(ctx, questions)
	})
	group.Go(func() error {
		defer close(questions)
		return r.run(bufio.NewReaderSize(in, 2*chunkSize), questions)
	})
	if err := group.Wait(); err != nil {
		return err
	}
	return stage.finish(r)
}

// receiver carries out the instructions of one pass.
type receiver struct {
	last bool
	// stage holds the tree. files holds the regular files, and others those that are neither that nor directories.
	stage, files, others *inode
	// opened holds the entries that are not closed, outermost first.
	opened  []*openEntry
	hasRoot bool
	buffer  [chunkSize]byte
}

type openEntry struct {
	*skep.CopyEntry
	inode *inode
	// content is set once a regular file has been changed.
	content *os.File
}

func (e *openEntry) close() {
	e.inode.close()
	e.content.Close()
}

func (r *receiver) close() {
	for _, e := range r.opened {
		e.close()
	}
	for _, dir := range []*inode{r.stage, r.files, r.others} {
		if dir != nil {
			dir.close()
		}
	}
}

func (r *receiver) run(in *bufio.Reader, questions chan<- *skep.CopyFile) error {
	for {
		instruction := &skep.CopyInstruction{}
		err := protodelim.UnmarshalFrom(in, instruction)
		if err != nil {
			return fmt.Errorf("the stream from the sender ended: %w", err)
		}
		name := r.current().GetName()
		switch i := instruction.GetInstruction().(type) {
		case *skep.CopyInstruction_Question:
			select {
			case questions <- i.Question:
			default:
				return errMalformed
			}
		case *skep.CopyInstruction_Entry:
			name, err = i.Entry.GetName(), r.open(i.Entry)
		case *skep.CopyInstruction_Patch:
			err = r.patch(i.Patch)
		case *skep.CopyInstruction_Close:
			err = r.closeEntry(i.Close)
		case *skep.CopyInstruction_End:
			if len(r.opened) > 0 || r.hasRoot != r.last {
				return errMalformed
			}
			return nil
		default:
			return errors.New("the sender uses an unknown instruction: upgrade swarmd on this node")
		}
		if err != nil {
			return pathError(string(name), err)
		}
	}
}

// current returns the innermost open entry, or an empty one.
func (r *receiver) current() *openEntry {
	if len(r.opened) == 0 {
		return &openEntry{}
	}
	return r.opened[len(r.opened)-1]
}

func (r *receiver) open(entry *skep.CopyEntry) error {
	n, err := r.create(entry)
	if err != nil {
		return err
	}
	e := &openEntry{CopyEntry: entry, inode: n}
	r.opened = append(r.opened, e)
	if !n.is(unix.S_IFREG) || n.stat.Size == entry.GetFile().GetSize() {
		return nil
	}
	if err := e.beginChange(); err != nil {
		return err
	}
	return e.content.Truncate(entry.GetFile().GetSize())
}

// create returns the file of an entry. In the last pass, it also gives the file its name in the tree.
func (r *receiver) create(e *skep.CopyEntry) (*inode, error) {
	parent, name, fileType := r.current().inode, string(e.Name), e.Mode&unix.S_IFMT
	switch {
	case !r.last && parent == nil:
		return keep(r.files, e, unix.S_IFREG)
	case r.last && !r.hasRoot && (fileType == unix.S_IFDIR || fileType == unix.S_IFREG):
		parent, name, r.hasRoot = r.stage, treeName, true
	case parent == nil, !parent.is(unix.S_IFDIR), len(r.opened) > maxDepth+1,
		name == "." || name == ".." || bytes.ContainsRune(e.Name, '/'):
		return nil, errMalformed
	}
	if fileType == unix.S_IFDIR {
		if err := unix.Mkdirat(parent.fd, name, 0o700); err != nil {
			return nil, err
		}
		return openInode(parent.fd, name)
	}
	home := r.others
	if fileType == unix.S_IFREG {
		home = r.files
	}
	n, err := keep(home, e, fileType)
	if err != nil {
		return nil, err
	}
	if err := unix.Linkat(home.fd, keyOf(e.File), parent.fd, name, 0); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// keep returns the file of an entry in home, and creates it if necessary.
func keep(home *inode, e *skep.CopyEntry, fileType uint32) (*inode, error) {
	key := keyOf(e.File)
	n, err := openInode(home.fd, key)
	if !errors.Is(err, unix.ENOENT) {
		return n, err
	}
	switch fileType {
	case unix.S_IFLNK:
		err = unix.Symlinkat(string(e.Target), home.fd, key)
	case unix.S_IFREG, unix.S_IFIFO, unix.S_IFSOCK, unix.S_IFCHR, unix.S_IFBLK:
		err = unix.Mknodat(home.fd, key, fileType|0o600, int(e.Rdev))
	default:
		err = errMalformed
	}
	if err != nil {
		return nil, err
	}
	return openInode(home.fd, key)
}

// beginChange opens a regular file for writing. Its stamp goes first, in case the pass is interrupted.
func (e *openEntry) beginChange() (err error) {
	if e.content != nil {
		return nil
	}
	if err := setStamp(e.inode, nil); err != nil {
		return err
	}
	e.content, err = e.inode.open(unix.O_RDWR)
	return err
}

func (r *receiver) patch(p *skep.CopyPatch) error {
	e := r.current()
	if e.inode == nil || !e.inode.is(unix.S_IFREG) || len(p.GetData()) > chunkSize {
		return errMalformed
	}
	if err := e.beginChange(); err != nil {
		return err
	}
	if len(p.GetData()) == 0 {
		return unix.Fallocate(int(e.content.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, p.GetOffset(), p.GetHole())
	}
	if _, err := e.content.WriteAt(p.Data, p.Offset); err != nil {
		return err
	}
	written := r.buffer[:len(p.Data)]
	if _, err := e.content.ReadAt(written, p.Offset); err != nil {
		return err
	}
	if xxhash.Sum64(written) != p.Sum {
		return errors.New("the data that was read back differs from the source")
	}
	if len(p.Data) == chunkSize { // the disk can work on a large file while the rest arrives
		return unix.SyncFileRange(int(e.content.Fd()), p.Offset, chunkSize, unix.SYNC_FILE_RANGE_WRITE)
	}
	return nil
}

func (r *receiver) closeEntry(c *skep.CopyClose) error {
	e := r.current()
	if e.inode == nil {
		return errMalformed
	}
	r.opened = r.opened[:len(r.opened)-1]
	defer e.close()
	if r.last {
		return e.inode.setMetadata(e.CopyEntry)
	}
	return setStamp(e.inode, c.GetStamp())
}
