package netfault

import (
	"fmt"
	"slices"

	"skep/api/skep"
)

// MaxMatrixNodes is the largest swarm whose links are shown as a matrix. A larger one gets a list of its faults.
const MaxMatrixNodes = 9

// Verdict sums up a check.
type Verdict struct {
	// Text is a sentence that states the worst thing that is true.
	Text string
	// Fault is set if traffic is lost, and Incomplete if a node was not checked.
	Fault, Incomplete bool
}

// VerdictOf returns the verdict on a check.
func VerdictOf(r *skep.CheckNetworkResponse) Verdict {
	broken, unchecked := 0, 0
	for _, l := range r.GetLinks() {
		if Broken(l) {
			broken++
		}
	}
	for _, n := range r.GetNodes() {
		if n.GetError() != "" {
			unchecked++
		}
	}
	serious := func(p *skep.Problem) bool { return p.GetSeverity() >= skep.Problem_WARNING }
	v := Verdict{
		Fault:      broken > 0 || slices.ContainsFunc(r.GetProblems(), serious),
		Incomplete: unchecked > 0 || r.GetCheckedAt() == nil,
	}
	nodes, links := len(r.GetNodes()), len(r.GetLinks())
	switch {
	case broken > 0:
		v.Text = fmt.Sprintf("Broken links: %d of %d checked.", broken, links)
	case v.Fault:
		v.Text = "The network has a fault."
	case r.GetCheckedAt() == nil:
		v.Text = "The network is not checked yet."
	case unchecked > 0:
		v.Text = fmt.Sprintf("Nodes not checked: %d of %d.", unchecked, nodes)
	case nodes < 2:
		v.Text = "There is no link to check: the swarm has fewer than two Docker Engines."
	case r.GetSampled():
		v.Text = fmt.Sprintf("A sample of %d of the %d links works. The next check takes another.", links, nodes*(nodes-1))
	case links == 2:
		v.Text = "Both links work."
	default:
		v.Text = fmt.Sprintf("All %d links work.", links)
	}
	return v
}
