package mirror

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// A received file keeps its stamp as its modification time, and is marked by an access time of stampedAt seconds.
const stampedAt = 1

func setStamp(n *inode, stamp *timestamppb.Timestamp) error {
	if stamp == nil {
		return n.setTimes(nil, nil)
	}
	return n.setTimes(&timestamppb.Timestamp{Seconds: stampedAt}, stamp)
}

func hasStamp(n *inode, stamp *timestamppb.Timestamp) bool {
	return stamp != nil && n.stat.Atim == unix.Timespec{Sec: stampedAt} && proto.Equal(timestampOf(n.stat.Mtim), stamp)
}

// keyOf returns the name under which the receiver keeps a file.
func keyOf(f *skep.CopyFile) string { return fmt.Sprintf("%x-%x", f.GetDevice(), f.GetInode()) }

// answerer tells the sender what the receiver has.
type answerer struct {
	files *inode
	out   *bufio.Writer
	chunk chunk
}

// run answers questions until there are no more.
func (a *answerer) run(ctx context.Context, questions <-chan *skep.CopyFile) error {
	for q := range questions {
		if err := a.answer(ctx, q); err != nil {
			return err
		}
		if len(questions) == 0 {
			if err := a.out.Flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *answerer) answer(ctx context.Context, q *skep.CopyFile) error {
	n, err := openInode(a.files.fd, keyOf(q))
	if errors.Is(err, unix.ENOENT) {
		return a.write(&skep.CopyAnswer{Last: true})
	} else if err != nil {
		return err
	}
	defer n.close()
	if hasStamp(n, q.Stamp) && n.stat.Size == q.Size {
		return a.write(&skep.CopyAnswer{Unchanged: true})
	}
	f, err := n.open(unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	for offset := int64(0); ctx.Err() == nil; offset += chunkSize {
		if offset, err = nextChunk(f, offset, q.Size); err != nil {
			return err
		}
		if offset == noChunk {
			return a.write(&skep.CopyAnswer{Last: true})
		}
		if err := a.chunk.read(f, offset, q.Size); err != nil {
			return err
		}
		if err := a.write(&skep.CopyAnswer{Offset: offset, Sums: a.chunk.sums[:a.chunk.blocks()]}); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (a *answerer) write(answer *skep.CopyAnswer) error {
	_, err := protodelim.MarshalTo(a.out, answer)
	return err
}
