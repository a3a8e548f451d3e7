package netcheck

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// stepTimeout is how long a node may take to answer a step. It must exceed netchecknode.SendTime.
const stepTimeout = 5 * time.Second

// member is a node in a round. Once it has an error, it takes no further part.
type member struct {
	*skep.ProbedNode
	machine pair.Machine

	roundTrip func(*skep.ManagerMessage) (*skep.NodeMessage, error)
	hangUp    context.CancelFunc
	// outbox holds the probes of the next step.
	outbox []*skep.Probe
	// seen is the answer to the latest step.
	seen *skep.NodeProbed
}

// membersOf returns the machines that have a Docker Engine, by hostname.
func membersOf(s *store.Snapshot) []*member {
	var members []*member
	for machine := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !model.BuildsOverlays(machine.Engine) {
			continue
		}
		node := &skep.ProbedNode{NodeId: machine.Engine.GetId(), Hostname: state.NodeName(machine.Engine)}
		switch {
		case model.NodeLost(machine.Engine):
			node.Error = "it is down"
		case !machine.Paired():
			node.Error = "it runs a Docker Engine without swarmd: " +
				"install Skep there and start 'swarmd --engine /var/run/docker.sock --join-addr MANAGER'"
		}
		members = append(members, &member{ProbedNode: node, machine: machine})
	}
	slices.SortFunc(members, func(a, b *member) int {
		return cmp.Or(strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.NodeId, b.NodeId))
	})
	return members
}

func (m *member) failed() bool { return m.Error != "" }

// active returns the members that still take part.
func active(members []*member) []*member {
	return slices.DeleteFunc(slices.Clone(members), (*member).failed)
}

// step sends a step and returns the answer, or nil after a failure.
func (m *member) step(step *skep.NodeProbe) *skep.NodeProbed {
	timeout := time.AfterFunc(stepTimeout, m.hangUp)
	reply, err := m.roundTrip(&skep.ManagerMessage{Message: &skep.ManagerMessage_Probe{Probe: step}})
	switch {
	case !timeout.Stop():
		m.Error = fmt.Sprintf("its swarmd sent no reply within %v", stepTimeout)
	case err != nil:
		m.Error = fmt.Sprintf("%.300s", err)
	default:
		return reply.GetProbed()
	}
	return nil
}

// greet sends the first step, and keeps what the node says about itself as far as that is valid.
func (m *member) greet(first *skep.NodeProbe) {
	node := m.step(first).GetNode()
	if m.failed() {
		return
	}
	for _, port := range first.GetPublishedPorts() {
		if slices.Contains(node.GetClosedPorts(), port) {
			m.ClosedPorts = append(m.ClosedPorts, port)
		}
	}
	if first.GetRound() == 0 {
		return
	}
	for _, addr := range []string{node.GetAddr(), node.GetDataPathAddr()} {
		// Any other address would lead the probes to the sender itself, or to hosts that are not this node.
		if ip, _ := netip.ParseAddr(addr); !ip.IsGlobalUnicast() || ip.Is4In6() || ip.Zone() != "" {
			m.Error = fmt.Sprintf("its Docker Engine has the address %.50q, which other nodes cannot use", addr)
			return
		}
	}
	m.Addr, m.DataPathAddr = node.GetAddr(), node.GetDataPathAddr()
}

// flush has the node send its outbox, and notes what has reached it.
func (m *member) flush() {
	m.seen = m.step(&skep.NodeProbe{Probes: m.outbox})
	m.outbox = nil
}
