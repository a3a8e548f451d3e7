package servicecmd

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/network/netfault"
	"skep/internal/sys/escape"
)

func newNetworkCheckCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "check", Short: "Test the network between the nodes", Args: command.Arguments(0, 0),
		Long: `Have the paired nodes probe each other: the data path port, port 7946 over TCP and
UDP, the largest packet that a network sends, and ESP if a network is encrypted.
A link that works shows "encrypted" if it goes through WireGuard, and otherwise "ok".

The exit status is 3 if there is a fault. Otherwise it is 1 if a node could not be
checked, and 0 if all could.`,
		Example: "  swarmctl network check\n  swarmctl network check -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			conn, err := a.Conn.Dial()
			if err != nil {
				return err
			}
			r, err := skep.NewNetworkChecksClient(conn).CheckNetwork(c.Context(), &skep.CheckNetworkRequest{})
			if err != nil {
				return err
			}
			if err := PrintNetworkCheck(a.Console, r); err != nil {
				return err
			}
			switch verdict := netfault.VerdictOf(r); {
			case verdict.Fault:
				return command.Exitf(command.ExitFailed, "")
			case verdict.Incomplete:
				return command.Exitf(command.ExitError, "")
			}
			return nil
		},
	}
}

// PrintNetworkCheck prints the verdict and the details of a network check, or the response as JSON.
func PrintNetworkCheck(c *output.Console, r *skep.CheckNetworkResponse) error {
	if c.Format == "json" {
		return output.Inspect(c, r, nil)
	}
	fmt.Fprintln(c.Out, escape.Line(netfault.VerdictOf(r).Text))
	var err error
	switch {
	case len(r.Nodes) > netfault.MaxMatrixNodes:
		err = printFaultyLinks(c, r)
	case len(r.Nodes) > 1:
		err = printMatrix(c, r)
	}
	if err != nil {
		return err
	}
	c.PrintProblems(r.Problems)
	for _, n := range r.Nodes {
		if n.Error != "" {
			fmt.Fprintf(c.Out, "\nNode %s is not checked: %s\n", escape.Line(n.Hostname), escape.Line(n.Error))
		}
	}
	return nil
}

func printMatrix(c *output.Console, r *skep.CheckNetworkResponse) error {
	links := netfault.NewMatrix(r.Links)
	columns := []output.Column[*skep.ProbedNode]{{Title: "FROM", Value: (*skep.ProbedNode).GetHostname}}
	for _, to := range r.Nodes {
		columns = append(columns, output.Column[*skep.ProbedNode]{Title: "TO " + escape.Line(to.Hostname), Value: func(from *skep.ProbedNode) string {
			if from == to {
				return "-"
			}
			return netfault.Summary(links.Link(from.NodeId, to.NodeId), r.DataPathPort)
		}})
	}
	fmt.Fprintln(c.Out)
	return output.PrintTable(c, r.Nodes, columns)
}

func printFaultyLinks(c *output.Console, r *skep.CheckNetworkResponse) error {
	faulty := slices.DeleteFunc(slices.Clone(r.Links), netfault.Clean)
	if len(faulty) == 0 {
		return nil
	}
	names := map[string]string{}
	for _, n := range r.Nodes {
		names[n.NodeId] = n.Hostname
	}
	fmt.Fprintln(c.Out)
	return output.PrintTable(c, faulty, []output.Column[*skep.ProbedLink]{
		{Title: "FROM", Value: func(l *skep.ProbedLink) string { return names[l.FromNodeId] }},
		{Title: "TO", Value: func(l *skep.ProbedLink) string { return names[l.ToNodeId] }},
		{Title: "RESULT", Value: func(l *skep.ProbedLink) string { return netfault.Summary(l, r.DataPathPort) }},
	})
}
