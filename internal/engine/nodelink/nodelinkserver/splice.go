package nodelinkserver

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
)

// Splice has one node send a volume and another receive it, and passes their data in both directions. It returns
// the sender's reply once both have succeeded. An error names the node that failed first.
func (l *Links) Splice(
	ctx context.Context, from, to pair.Machine, send, receive *skep.NodeMoveRequest, progress func(bytes uint64),
) (*skep.NodeMoveReply, error) {
	group, ctx := errgroup.WithContext(ctx)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	machines := [2]pair.Machine{from, to}
	named := func(i int, err error) error {
		return fmt.Errorf("node %s: %w", state.NodeName(machines[i].Engine), err)
	}
	var (
		streams [2]skep.NodeLink_AttachServer
		replies [2]*skep.NodeMoveReply
	)
	for i, request := range []*skep.NodeMoveRequest{send, receive} {
		var err error
		streams[i], err = l.open(ctx, machines[i], &skep.ManagerMessage{Message: &skep.ManagerMessage_Move{Move: request}})
		if err != nil {
			return nil, named(i, err)
		}
	}
	for i := range streams {
		group.Go(func() (err error) {
			if replies[i], err = pass(streams[i], streams[1-i], progress); err != nil {
				return named(i, err)
			}
			return nil
		})
	}
	err := group.Wait()
	return replies[0], err
}

// pass copies data from one node to the other until the first one replies.
func pass(from, to skep.NodeLink_AttachServer, progress func(uint64)) (*skep.NodeMoveReply, error) {
	for {
		message, err := receive(from)
		if err != nil {
			return nil, err
		}
		switch m := message.GetMessage().(type) {
		case *skep.NodeMessage_MoveData:
			// The other direction reports why that stream has ended.
			_ = to.Send(&skep.ManagerMessage{Message: &skep.ManagerMessage_MoveData{MoveData: m.MoveData}})
		case *skep.NodeMessage_MoveProgress:
			progress(m.MoveProgress)
		case *skep.NodeMessage_Move:
			return m.Move, nil
		}
	}
}
