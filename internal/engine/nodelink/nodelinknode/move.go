package nodelinknode

import (
	"context"
	"io"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/engine/nodelink"
	"skep/model"
)

// progressInterval is the time between two reports of the sender of a volume.
const progressInterval = 250 * time.Millisecond

// Mover does a node's part of a volume move. in and out lead to the other node.
type Mover func(
	ctx context.Context, request *skep.NodeMoveRequest, in io.ReadCloser, out io.Writer, progress func(bytes uint64),
) (*skep.NodeMoveReply, error)

// turn is the request that works on the files of a move.
type turn struct {
	abort func()
	done  chan struct{}
}

// receiveMoveData writes what the other node sends to w until the stream ends. It drops the data once the reader
// has closed the pipe, so that the other node is not left blocked.
func (s *session) receiveMoveData(w *io.PipeWriter) {
	for {
		message, err := s.stream.Recv()
		if err != nil {
			w.CloseWithError(err)
			return
		}
		_, _ = w.Write(message.GetMoveData())
	}
}

// moveWriter sends what is written to it to the other node.
type moveWriter struct{ *session }

func (w moveWriter) Write(p []byte) (written int, _ error) {
	for chunk := range slices.Chunk(p, nodelink.MaxChunk) { // gRPC clears a buffer of 1 MiB for each larger message
		if err := w.send(&skep.NodeMessage{Message: &skep.NodeMessage_MoveData{MoveData: chunk}}); err != nil {
			return written, err
		}
		written += len(chunk)
	}
	return written, nil
}

// move answers a request of a volume move. abort ends its stream.
func (r *Responder) move(ctx context.Context, s *session, request *skep.NodeMoveRequest, in io.ReadCloser, abort func()) error {
	defer in.Close()
	if r.cfg.Move == nil {
		return model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	if id := request.GetMoveId(); id != "" {
		defer r.takeTurn(id, abort)()
	}
	var reported time.Time
	reply, err := r.cfg.Move(ctx, request, in, moveWriter{s}, func(bytes uint64) {
		if time.Since(reported) >= progressInterval {
			reported = time.Now()
			// A failure also ends ctx.
			_ = s.send(&skep.NodeMessage{Message: &skep.NodeMessage_MoveProgress{MoveProgress: bytes}})
		}
	})
	if err != nil {
		return err
	}
	return s.send(&skep.NodeMessage{Message: &skep.NodeMessage_Move{Move: reply}})
}

// takeTurn ends the previous request of a move, whose leader may be gone without a trace, and waits for it.
func (r *Responder) takeTurn(moveID string, abort func()) (release func()) {
	own := &turn{abort: abort, done: make(chan struct{})}
	r.mu.Lock()
	previous := r.turns[moveID]
	r.turns[moveID] = own
	r.mu.Unlock()
	if previous != nil {
		previous.abort()
		<-previous.done
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if close(own.done); r.turns[moveID] == own {
			delete(r.turns, moveID)
		}
	}
}
