package output

import (
	"fmt"

	"skep/api/skep"
	"skep/internal/sys/escape"
)

// PrintProblems prints each problem with its cause and the next step.
func (c *Console) PrintProblems(problems []*skep.Problem) {
	for _, p := range problems {
		fmt.Fprintln(c.Out)
		c.Paragraph(severity(p.Severity) + ": " + p.What)
		if p.Why != "" {
			c.Paragraph("  why:  " + p.Why)
		}
		if p.CheckOutput != "" {
			fmt.Fprintf(c.Out, "        its health check printed: %s\n", escape.Line(p.CheckOutput))
		}
		if p.Next != "" {
			fmt.Fprintf(c.Out, "  next: %s\n", escape.Line(p.Next))
		}
	}
}

func severity(s skep.Problem_Severity) string {
	if s == skep.Problem_UNKNOWN {
		return "Problem"
	}
	return EnumTitle(s)
}
