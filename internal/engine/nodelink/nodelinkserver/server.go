package nodelinkserver

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/engine/nodelink"
	"skep/internal/service/describe"
	"skep/model"
	"skep/store"
)

// Server implements the Tunnel service.
type Server struct {
	skep.UnimplementedTunnelServer
	Store *store.Store
	Links *Links
	// Audit, if set, records a session before it starts. An error prevents the session.
	Audit func(ctx context.Context, action, target, detail string) error
	// HoldOf, if set, returns the standing hold of a stack's visitors, or nil. It needs Audit.
	HoldOf func(s *store.Snapshot, stack string) *skep.SiteHold

	mu sync.Mutex
	// forwarded holds when each recent forward was audited.
	forwarded map[forward]time.Time
}

// Exec implements skep.TunnelServer.
func (s *Server) Exec(stream skep.Tunnel_ExecServer) error {
	first, err := firstMessage(stream.Recv)
	if err != nil {
		return err
	}
	command := first.GetCommand()
	if len(command.GetArgv()) == 0 || command.GetArgv()[0] == "" {
		return model.Errorf(model.Invalid, "the command is empty: give a program and its arguments")
	}
	target, err := choose(s.Store.Read(), first.GetTask())
	if err != nil {
		return err
	}
	request := &skep.NodeExec{TaskId: target.task.GetId(), Command: command}
	// Arguments often hold passwords, so only the program is recorded.
	detail := fmt.Sprintf("program %q", describe.Program(command.GetArgv()))
	if user := command.GetUser(); user != "" {
		detail += fmt.Sprintf(" as user %.40q", user)
	}
	return s.relay(stream.Context(), session{
		target: target, action: actionExec, detail: detail,
		request: &skep.ManagerMessage{Message: &skep.ManagerMessage_Exec{Exec: request}},
		send:    stream.Send,
		recv:    func() (*skep.TunnelInput, error) { r, err := stream.Recv(); return r.GetInput(), err },
	})
}

// Forward implements skep.TunnelServer.
func (s *Server) Forward(stream skep.Tunnel_ForwardServer) error {
	first, err := firstMessage(stream.Recv)
	if err != nil {
		return err
	}
	if port := first.GetPort(); port == 0 || port > math.MaxUint16 {
		return model.Errorf(model.Invalid, "port %d is not valid: choose one from 1 to 65535", port)
	}
	target, err := choose(s.Store.Read(), first.GetTask())
	if err != nil {
		return err
	}
	if first.GetCheck() && reachable(target.machine) == nil { // otherwise relay says why not
		return stream.Send(&skep.TunnelOutput{Output: &skep.TunnelOutput_Started{Started: target.task.GetId()}})
	}
	request := &skep.NodeDial{TaskId: target.task.GetId(), Port: first.GetPort()}
	return s.relay(stream.Context(), session{
		target: target, action: actionForward, detail: fmt.Sprintf("port %d", first.GetPort()),
		request: &skep.ManagerMessage{Message: &skep.ManagerMessage_Dial{Dial: request}},
		send:    stream.Send,
		recv:    func() (*skep.TunnelInput, error) { r, err := stream.Recv(); return r.GetInput(), err },
	})
}

// session is a caller's stream and what it asks of a node.
type session struct {
	target         placed
	action, detail string // for the audit log
	request        *skep.ManagerMessage
	send           func(*skep.TunnelOutput) error
	recv           func() (*skep.TunnelInput, error)
}

func (s *Server) relay(ctx context.Context, c session) error {
	name, host := describe.TaskName(c.target.task), c.target.hostname()
	err := reachable(c.target.machine)
	if err == nil {
		recorded, stop, refusal := s.keepRecorded(ctx, c)
		if refusal != nil {
			return refusal
		}
		err = s.copy(recorded, c)
		if failure := stop(); failure != nil {
			err = failure
		}
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, errNoSwarmd) && c.action != nodelink.CopyAction:
		err = fmt.Errorf("%w%s", err, sshAdvice(c.target))
	}
	return fmt.Errorf("task %s on node %s: %w", name, host, err)
}

// copy passes messages in both directions until the node has sent an exit status.
func (s *Server) copy(ctx context.Context, c session) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	node, err := s.Links.open(ctx, c.target.machine, c.request)
	if err != nil {
		return err
	}
	// Only the return of the handler interrupts recv, so the handler cannot wait for this goroutine.
	go func() {
		for {
			in, err := c.recv()
			if err != nil {
				cancel()
				return
			}
			if ctx.Err() != nil || node.Send(&skep.ManagerMessage{Message: &skep.ManagerMessage_Input{Input: in}}) != nil {
				return
			}
		}
	}()
	for {
		message, err := receive(node)
		if err != nil {
			return err
		}
		out := message.GetOutput()
		if out == nil {
			continue
		}
		if err := c.send(out); err != nil {
			return err
		}
		if _, exited := out.GetOutput().(*skep.TunnelOutput_Exit); exited {
			return nil
		}
	}
}

// sshAdvice returns the command that enters a task's container without swarmd. Nodes report the
// container's ID, and users paste the result into a shell, so it is checked.
func sshAdvice(p placed) string {
	container := p.task.GetStatus().GetContainer().GetContainerId()
	addr, err := netip.ParseAddr(p.machine.Engine.GetStatus().GetAddr())
	if _, notHex := hex.DecodeString(container); err != nil || notHex != nil || container == "" {
		return ""
	}
	return fmt.Sprintf(", or run: ssh -t %s docker exec -it %.12s sh", addr.WithZone(""), container)
}
