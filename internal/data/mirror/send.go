package mirror

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

const (
	// window bounds the questions that are ahead of their files. It is part of the protocol.
	window = 256
	// stampAge is how old a ctime must be to prove anything: a write within the same clock tick does not change it.
	stampAge = 2 * time.Second
	// bufferSize is that of each direction of the stream.
	bufferSize = 128 << 10
)

// ErrChanged is the error of a last pass during which the directory was written.
var ErrChanged = errors.New("something wrote to it during the last pass")

// Source is the directory or the regular file that a pass sends.
type Source struct {
	Dir string
	// Last is set when nothing writes to Dir any more.
	Last bool
	// Progress receives the bytes on disk that the pass has examined so far.
	Progress func(bytes uint64)
	// Now is when the pass begins.
	Now time.Time
}

// Send is one side of a pass, and returns the bytes that differed. The pass has succeeded once [Receive] has too.
func Send(ctx context.Context, source Source, in io.Reader, out io.Writer) (sent uint64, _ error) {
	s := &sender{Source: source, in: bufio.NewReaderSize(in, bufferSize), out: bufio.NewWriterSize(out, bufferSize)}
	defer func() {
		for _, p := range s.queue {
			p.close()
		}
	}()
	if err := s.prepareStamps(); err != nil {
		return 0, err
	}
	var seen Usage
	err := walk(ctx, s.Dir, visitor{
		enter: func(at string, n *inode) error { return s.enqueue(ctx, pending{at: at, inode: n, bytes: seen.add(n)}) },
		leave: func() error { return s.enqueue(ctx, pending{}) },
	})
	if err == nil {
		err = s.drain(ctx, 0)
	}
	if err == nil && s.Last {
		var again Usage
		if again, err = Measure(ctx, s.Dir); err == nil && again.digest != seen.digest {
			err = ErrChanged
		}
	}
	if err == nil {
		err = s.write(&skep.CopyInstruction{Instruction: &skep.CopyInstruction_End{End: true}})
	}
	if err != nil {
		return 0, err
	}
	return s.sent, s.out.Flush()
}

type sender struct {
	Source
	in  *bufio.Reader
	out *bufio.Writer
	// stampsBefore is zero if no ctime proves anything.
	stampsBefore time.Time
	queue        []pending
	chunk        chunk
	encoded      []byte
	done, sent   uint64
}

// pending is a file that waits for its turn, or the end of a directory if it has no inode.
type pending struct {
	at    string
	inode *inode
	bytes uint64
	file  *skep.CopyFile
}

func (p pending) close() {
	if p.inode != nil {
		p.inode.close()
	}
}

// prepareStamps ensures that every later write changes a ctime. A write to a mapped page does so only if the page
// is clean, and only on some file systems.
func (s *sender) prepareStamps() error {
	root, err := openTree(s.Dir)
	if err != nil {
		return err
	}
	defer root.close()
	var fs unix.Statfs_t
	if err := unix.Fstatfs(root.fd, &fs); err != nil {
		return err
	}
	if !slices.Contains([]uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}, uint32(fs.Type)) {
		return nil
	}
	s.stampsBefore = s.Now.Add(-stampAge)
	if s.Last {
		return nil
	}
	return root.syncFileSystem()
}

// enqueue asks about a regular file, so that the receiver reads its copy while earlier files are sent.
func (s *sender) enqueue(ctx context.Context, p pending) error {
	regular := p.inode != nil && p.inode.is(unix.S_IFREG)
	if !regular && !s.Last {
		p.close()
		return nil
	}
	if p.inode != nil {
		stat := p.inode.stat
		p.file = &skep.CopyFile{Device: uint64(stat.Dev), Inode: stat.Ino, Size: stat.Size} //nolint:unconvert // see Rdev
		if time.Unix(stat.Ctim.Unix()).Before(s.stampsBefore) {
			p.file.Stamp = timestampOf(stat.Ctim)
		}
	}
	s.queue = append(s.queue, p)
	if regular {
		if err := s.write(&skep.CopyInstruction{Instruction: &skep.CopyInstruction_Question{Question: p.file}}); err != nil {
			return err
		}
	}
	if len(s.queue) < window {
		return nil
	}
	return s.drain(ctx, window/2)
}

// drain sends the oldest files until only keep are left.
func (s *sender) drain(ctx context.Context, keep int) error {
	if err := s.out.Flush(); err != nil {
		return err
	}
	for len(s.queue) > keep {
		p := s.queue[0]
		s.queue = s.queue[1:]
		before := s.done
		err := s.send(ctx, p)
		if p.close(); err != nil {
			return pathError(p.at, err)
		}
		s.done = before + p.bytes
		s.Progress(s.done)
	}
	return nil
}

func (s *sender) send(ctx context.Context, p pending) error {
	if p.inode == nil {
		return s.writeClose(&skep.CopyClose{})
	}
	var answer *skep.CopyAnswer
	var err error
	entry := &skep.CopyEntry{}
	if p.inode.is(unix.S_IFREG) {
		if answer, err = s.readAnswer(); err != nil || (answer.Unchanged && !s.Last) {
			return err
		}
	}
	if s.Last {
		if entry, err = p.inode.metadata(); err != nil {
			return err
		}
	}
	entry.Name, entry.File = []byte(path.Base(p.at)), p.file
	if err := s.write(&skep.CopyInstruction{Instruction: &skep.CopyInstruction_Entry{Entry: entry}}); err != nil {
		return err
	}
	switch {
	case p.inode.is(unix.S_IFDIR):
		return nil
	case answer == nil, answer.Unchanged:
		return s.writeClose(&skep.CopyClose{})
	}
	if err := s.sendContent(ctx, p, answer); err != nil {
		return err
	}
	var after unix.Stat_t
	if err := unix.Fstat(p.inode.fd, &after); err != nil {
		return err
	}
	if after.Ctim != p.inode.stat.Ctim {
		return s.writeClose(&skep.CopyClose{})
	}
	return s.writeClose(&skep.CopyClose{Stamp: p.file.Stamp})
}

// sendContent compares each chunk in which either side has data. theirs is the first part of the answer.
func (s *sender) sendContent(ctx context.Context, p pending, theirs *skep.CopyAnswer) error {
	f, err := p.inode.open(unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	limit := s.done + p.bytes
	for from := int64(0); ctx.Err() == nil; {
		offset, err := nextChunk(f, from, p.file.Size)
		if err != nil {
			return err
		}
		var sums []uint64
		if !theirs.Last && theirs.Offset <= offset {
			if theirs.Offset < from || theirs.Offset >= p.file.Size || theirs.Offset%chunkSize != 0 {
				return errors.New("the receiver's answer is malformed")
			}
			offset, sums = theirs.Offset, theirs.Sums
			if theirs, err = s.readAnswer(); err != nil {
				return err
			}
		}
		if offset == noChunk {
			return nil
		}
		if err := s.sendChunk(f, offset, p.file.Size, sums); err != nil {
			return err
		}
		from, s.done = offset+chunkSize, min(s.done+chunkSize, limit)
		s.Progress(s.done)
	}
	return ctx.Err()
}

// sendChunk sends a patch for each run of blocks that differ from theirs.
func (s *sender) sendChunk(f *os.File, offset, size int64, theirs []uint64) error {
	c := &s.chunk
	if err := c.read(f, offset, size); err != nil {
		return err
	}
	var their [blocksPerChunk]uint64
	copy(their[:], theirs)
	var end int
	for first := 0; first < c.blocks(); first = end {
		if end = first + 1; c.sums[first] == their[first] {
			continue
		}
		hole := c.sums[first] == holeSum
		for end < c.blocks() && c.sums[end] != their[end] && (c.sums[end] == holeSum) == hole {
			end++
		}
		patch := &skep.CopyPatch{Offset: offset + int64(first)*blockSize}
		if hole {
			patch.Hole = int64(end-first) * blockSize
		} else {
			patch.Data = c.block(first, end)
			patch.Sum = xxhash.Sum64(patch.Data)
			s.sent += uint64(len(patch.Data))
		}
		if err := s.write(&skep.CopyInstruction{Instruction: &skep.CopyInstruction_Patch{Patch: patch}}); err != nil {
			return err
		}
	}
	return nil
}

func (s *sender) readAnswer() (*skep.CopyAnswer, error) {
	answer := &skep.CopyAnswer{}
	if err := protodelim.UnmarshalFrom(s.in, answer); err != nil {
		return nil, fmt.Errorf("the stream from the receiver ended: %w", err)
	}
	return answer, nil
}

func (s *sender) writeClose(c *skep.CopyClose) error {
	return s.write(&skep.CopyInstruction{Instruction: &skep.CopyInstruction_Close{Close: c}})
}

// write is protodelim.MarshalTo without an allocation for each chunk.
func (s *sender) write(i *skep.CopyInstruction) (err error) {
	s.encoded = protowire.AppendVarint(s.encoded[:0], uint64(proto.Size(i)))
	if s.encoded, err = (proto.MarshalOptions{}).MarshalAppend(s.encoded, i); err != nil {
		return err
	}
	_, err = s.out.Write(s.encoded)
	return err
}
