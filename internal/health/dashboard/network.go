package dashboard

import (
	"context"

	"skep/api/skep"
	"skep/internal/network/netfault"
	"skep/model"
)

// networkMatrix is the leader's latest check of the network between the nodes.
type networkMatrix struct {
	// Summary is the verdict, or the reason why there is none. CheckedAt may be empty.
	Summary, CheckedAt string
	// Rows is empty in a swarm that is too large for a matrix, which has Faults instead.
	Rows      []matrixRow
	Faults    []linkFault
	Unchecked []uncheckedNode
	// More counts the faults and unchecked nodes that are left out.
	More int
}

type matrixRow struct {
	From  link
	Cells []matrixCell
}

// matrixCell has no Result on the diagonal.
type matrixCell struct {
	To     string
	Result badge
}

type linkFault struct {
	From, To link
	Result   badge
}

type uncheckedNode struct {
	Node   link
	Reason string
}

// networkMatrix returns nil unless the swarm has several engines.
func (s *Server) networkMatrix(r request) *networkMatrix {
	engines := 0
	for _, m := range s.summarize(r.snapshot).machines {
		if model.BuildsOverlays(m.Engine) {
			engines++
		}
	}
	if engines < 2 {
		return nil
	}
	a := r.polls.network.latest(r, func(ctx context.Context) (*skep.CheckNetworkResponse, error) {
		return skep.NewNetworkChecksClient(s.cfg.Conn).CheckNetwork(ctx, &skep.CheckNetworkRequest{Cached: true})
	})
	check := a.response
	if check == nil {
		return &networkMatrix{Summary: a.absence}
	}
	matrix := &networkMatrix{Summary: netfault.VerdictOf(check).Text}
	if check.CheckedAt != nil {
		matrix.CheckedAt = timestamp(check.CheckedAt.AsTime())
	}
	if len(check.Nodes) <= netfault.MaxMatrixNodes {
		matrix.Rows = matrixRows(r, check)
	}
	for _, l := range check.Links {
		if matrix.Rows == nil && !netfault.Clean(l) {
			from, to := nodeLink(r.snapshot, l.FromNodeId), nodeLink(r.snapshot, l.ToNodeId)
			matrix.Faults = append(matrix.Faults, linkFault{from, to, linkBadge(l, check.DataPathPort)})
		}
	}
	for _, n := range check.Nodes {
		if n.Error != "" {
			matrix.Unchecked = append(matrix.Unchecked, uncheckedNode{nodeLink(r.snapshot, n.NodeId), redactor{}.message(n.Error)})
		}
	}
	var moreFaults, moreUnchecked int
	matrix.Faults, moreFaults = head(matrix.Faults, rowsPerPage)
	matrix.Unchecked, moreUnchecked = head(matrix.Unchecked, rowsPerPage)
	matrix.More = moreFaults + moreUnchecked
	return matrix
}

func matrixRows(r request, check *skep.CheckNetworkResponse) (rows []matrixRow) {
	links := netfault.NewMatrix(check.Links)
	for _, from := range check.Nodes {
		row := matrixRow{From: nodeLink(r.snapshot, from.NodeId)}
		for _, to := range check.Nodes {
			cell := matrixCell{To: clip(to.Hostname, maxNameLen)}
			if from != to {
				cell.Result = linkBadge(links.Link(from.NodeId, to.NodeId), check.DataPathPort)
			}
			row.Cells = append(row.Cells, cell)
		}
		rows = append(rows, row)
	}
	return rows
}

func linkBadge(l *skep.ProbedLink, dataPathPort uint32) badge {
	b := badge{netfault.Summary(l, dataPathPort), toneGood}
	switch {
	case l == nil:
		b.Tone = toneIdle
	case netfault.Broken(l):
		b.Tone = toneBad
	case !netfault.Clean(l):
		b.Tone = toneWarning
	}
	return b
}
