package accesscmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

// NewAuditCommand returns "swarmctl audit".
func NewAuditCommand(a *command.App) *cobra.Command {
	c := &cobra.Command{
		Use: "audit", Short: "Show who changed what, denials, sessions and access to credentials", Args: command.Arguments(0, 0),
		Example: "  swarmctl audit --since 24h\n  swarmctl audit -o json",
	}
	since := c.Flags().String("since", "",
		"Start at `TIME`: a timestamp (2026-01-02T15:04:05Z), a date, Unix time or an age (10m)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		from, err := command.SinceFlag(*since, time.Now())
		if err != nil {
			return err
		}
		return command.WithClient(a.Conn, skep.NewAuditClient, func(client skep.AuditClient) error {
			r, err := client.ListEntries(c.Context(), &skep.ListAuditEntriesRequest{Since: from})
			if err != nil {
				return err
			}
			return printAudit(a.Console, r.Entries)
		})
	}
	return c
}

func printAudit(c *output.Console, entries []*skep.AuditEntry) error {
	if c.Format == "json" {
		return output.WriteJSONArray(c.Out, entries)
	}
	return output.PrintTable(c, entries, []output.Column[*skep.AuditEntry]{
		{Title: "TIME", Value: func(e *skep.AuditEntry) string { return e.Time.AsTime().Format(time.RFC3339) }},
		{Title: "USER", Value: func(e *skep.AuditEntry) string { return userText(e.User, e.UserId) }},
		{Title: "TYPE", Value: func(e *skep.AuditEntry) string { return output.EnumTitle(e.Type) }},
		{Title: "ACTION", Value: (*skep.AuditEntry).GetAction},
		{Title: "DETAIL", Value: auditDetail},
	})
}

func auditDetail(e *skep.AuditEntry) string {
	var parts []string
	for _, c := range e.Changes {
		text := fmt.Sprintf("%s %s %s", c.Action, c.Kind, cmp.Or(c.Name, c.Id))
		if len(c.Fields) > 0 {
			text += " (" + strings.Join(c.Fields, ", ") + ")"
		}
		parts = append(parts, text)
	}
	if e.Detail != "" {
		parts = append(parts, e.Detail)
	}
	switch {
	case e.Omitted > 0 && e.Type == skep.AuditEntry_DENIAL:
		parts = append(parts, fmt.Sprintf("%d earlier denials were not recorded", e.Omitted))
	case e.Omitted > 0 && e.Type == skep.AuditEntry_ACCESS:
		parts = append(parts, fmt.Sprintf("%d identical requests before it were not recorded", e.Omitted))
	case e.Omitted > 0:
		parts = append(parts, fmt.Sprintf("%d more", e.Omitted))
	}
	return strings.Join(parts, "; ")
}
