package move

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// maxAttempts limits the attempts of one leader at a phase, for failures that may pass, such as a restart of swarmd.
	maxAttempts = 7
	// A pass while the tasks run is repeated, up to maxLivePasses in all, if it sent more than smallPass bytes
	// and took longer than shortPass. Otherwise little can have changed meanwhile.
	maxLivePasses, smallPass, shortPass = 3, 256 << 20, time.Minute
	// inspectTimeout limits the wait for a source before the copies of a failed move are removed.
	inspectTimeout = time.Minute
)

// Nodes reaches the swarmd of machines.
type Nodes interface {
	// Ask sends a request and returns its reply. An error continues a sentence about the node.
	Ask(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error)
	// Splice connects a SEND and a RECEIVE, and returns the sender's reply once both have succeeded.
	Splice(
		ctx context.Context, from, to pair.Machine, send, receive *skep.NodeMoveRequest, progress func(bytes uint64),
	) (*skep.NodeMoveReply, error)
}

// Mover runs the moves of a leader. All exported fields are required.
type Mover struct {
	Nodes Nodes
	// Login returns the encoded login with which a task pulls its image.
	Login func(context.Context, *store.Snapshot, *api.Task) string
	// Current returns the state of the swarm with the reports that the nodes give now.
	Current func(context.Context) (*store.Snapshot, error)

	tracker transfer.Tracker
}

func (mv *Mover) note(m *skep.VolumeMove, change func(*transfer.Progress)) {
	mv.tracker.Note(m.Id, m.Phase.String(), change)
}

func retries(m *skep.VolumeMove, failure error, attempts int) bool {
	return ended(m) || !transfer.Lasting(failure) && attempts < maxAttempts
}

// perform has the nodes do their part of the phase of m.
func (mv *Mover) perform(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) (func(*skep.VolumeMove), error) {
	var installed *skep.NodeMoveReply
	var err error
	switch m.Phase {
	case skep.VolumeMove_COPYING:
		err = mv.copyLive(ctx, s, m)
	case skep.VolumeMove_VERIFYING:
		if err := mv.checkFirstWrites(ctx, s, m); err != nil {
			return nil, err
		}
		return mv.verify(ctx, s, m)
	case skep.VolumeMove_SWITCHING:
		request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSTALL, MoveId: m.Id, Volumes: m.Volumes}
		installed, err = ask(ctx, s, mv.Nodes, m.To, request)
	default:
		return mv.clean(ctx, s, m)
	}
	return func(m *skep.VolumeMove) {
		m.PhaseDone = true
		m.VolumeIds, m.Replaced = installed.GetVolumeIds(), installed.GetReplaced()
	}, err
}

// verify copies what the stopped tasks have left.
func (mv *Mover) verify(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) (func(*skep.VolumeMove), error) {
	if _, err := mv.pass(ctx, s, m, true); err != nil {
		return nil, err
	}
	files, err := mv.copyFiles(ctx, s, m)
	return func(m *skep.VolumeMove) { m.PhaseDone, m.ContainerFiles = true, files }, err
}

// clean removes what a move that has ended has left on its destination.
func (mv *Mover) clean(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) (func(*skep.VolumeMove), error) {
	if _, unusable := transfer.MachineOf(s, m.To); unusable != nil {
		return nil, unusable
	}
	if lost := mv.lostAtSource(ctx, s, m); lost != "" {
		return func(m *skep.VolumeMove) {
			m.AbandonedCopies = false
			stage := "in volume " + claims.StagingPrefix + m.Id
			if path.IsAbs(lost) {
				stage = "in a hidden folder beside it"
			}
			m.Failure += fmt.Sprintf("; node %s no longer has %s, so whatever was copied is kept on node %s, under that name or %s",
				m.From.Hostname, claims.DataName(lost), m.To.Hostname, stage)
		}, nil
	}
	request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_CLEAN, MoveId: m.Id, Volumes: abandoned(s, m), Folders: foldersIn(m)}
	_, err := ask(ctx, s, mv.Nodes, m.To, request)
	return func(m *skep.VolumeMove) {
		if m.AbandonedCopies {
			m.AbandonedCopies, m.Replaced = false, nil
		}
	}, err
}

// lostAtSource returns a volume of a failed move that its source says it no longer has, or "". The copies of such a
// move are not removed, because they may be all that is left.
func (mv *Mover) lostAtSource(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) string {
	if m.Moved {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT, Volumes: volumesIn(m), Folders: foldersIn(m)}
	reply, err := ask(ctx, s, mv.Nodes, m.From, request)
	if err != nil {
		return ""
	}
	for _, f := range reply.Folders {
		if f.Kind == skep.InspectedFolder_MISSING {
			return f.Folder.GetName()
		}
	}
	for _, v := range request.Volumes {
		same := func(found *skep.InspectedVolume) bool {
			return found.Volume.GetName() == v.Name && (v.Id == "" || found.Volume.GetId() == v.Id)
		}
		if !slices.ContainsFunc(reply.Volumes, same) {
			return v.Name
		}
	}
	return ""
}

// abandoned returns the volumes whose copies m may have put in place, unless a task has come to them since.
func abandoned(s *store.Snapshot, m *skep.VolumeMove) []*skep.MovedVolume {
	if !m.AbandonedCopies {
		return nil
	}
	claimed := claims.List(s)
	return slices.DeleteFunc(slices.Clone(m.Volumes), func(v *skep.MovedVolume) bool {
		return slices.ContainsFunc(claimed, func(c *skep.VolumeClaim) bool {
			isToCopy := c.Volume == v.Name || path.IsAbs(v.Name) && claims.Within(c.Volume, v.Name)
			return c.NodeId == m.To.NodeId && isToCopy && claims.StateOf(c) != claims.SupersededByMove
		})
	})
}

func (mv *Mover) copyLive(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove) error {
	pull := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_PULL}
	for _, svc := range (group{services: m.Services}).existing(s) {
		t := transfer.NextTask(svc, 0)
		pull.Images = append(pull.Images, &skep.MoveImage{Reference: t.Spec.GetContainer().GetImage(), RegistryAuth: mv.Login(ctx, s, t)})
	}
	mv.note(m, func(p *transfer.Progress) { p.Waiting = "node " + m.To.Hostname + " is pulling the images" })
	if _, err := ask(ctx, s, mv.Nodes, m.To, pull); err != nil {
		return err
	}
	for range maxLivePasses {
		began := time.Now()
		if sent, err := mv.pass(ctx, s, m, false); err != nil || sent <= smallPass || time.Since(began) <= shortPass {
			return err
		}
	}
	return nil
}

// pass brings the copies of all volumes up to date, and returns the bytes that differed.
func (mv *Mover) pass(ctx context.Context, s *store.Snapshot, m *skep.VolumeMove, last bool) (sent uint64, _ error) {
	from, unusable := transfer.MachineOf(s, m.From)
	to, other := transfer.MachineOf(s, m.To)
	if unusable != nil || other != nil {
		return 0, model.Errorf(model.Unavailable, "a node is down") // the loop waits for it, or gives the move up
	}
	mv.note(m, func(p *transfer.Progress) { p.PassBegan, p.DoneBytes, p.Waiting = time.Now(), 0, "" })
	var before uint64
	for _, v := range m.Volumes {
		request := func(action skep.NodeMoveRequest_Action) *skep.NodeMoveRequest {
			return &skep.NodeMoveRequest{Action: action, MoveId: m.Id, Volumes: []*skep.MovedVolume{v}, LastPass: last}
		}
		advanced := func(bytes uint64) {
			mv.note(m, func(p *transfer.Progress) {
				if p.DoneBytes != before+bytes {
					p.DoneBytes, p.AdvancedAt = before+bytes, time.Now()
				}
			})
		}
		reply, err := mv.Nodes.Splice(ctx, from, to, request(skep.NodeMoveRequest_SEND), request(skep.NodeMoveRequest_RECEIVE), advanced)
		if err != nil {
			return 0, err
		}
		sent, before = sent+reply.GetSentBytes(), before+v.SizeBytes
	}
	return sent, nil
}

// ask sends a request to one node. An error names the node.
func ask(
	ctx context.Context, s *store.Snapshot, nodes Nodes, at *skep.MoveEndpoint, request *skep.NodeMoveRequest,
) (*skep.NodeMoveReply, error) {
	message := &skep.ManagerMessage{Message: &skep.ManagerMessage_Move{Move: request}}
	return transfer.Ask(ctx, s, nodes.Ask, at, message, (*skep.NodeMessage).GetMove)
}
