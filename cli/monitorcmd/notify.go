package monitorcmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/health/notify"
	"skep/internal/sys/escape"
)

const notifyFormats = "json, slack, discord, ntfy or gotify"

// NewNotifyCommand returns "swarmctl notify" and its subcommands.
func NewNotifyCommand(a *command.App) *cobra.Command {
	return command.NewGroup("notify", "Manage the receivers of notifications about problems",
		newNotifyAddCommand(a), newNotifyListCommand(a), newNotifyRemoveCommand(a), newNotifyTestCommand(a))
}

func withNotifications(c *command.Connection, f func(skep.NotificationsClient) error) error {
	return command.WithClient(c, skep.NewNotificationsClient, f)
}

func newNotifyAddCommand(a *command.App) *cobra.Command {
	var urlFile, format string
	var heartbeat time.Duration
	c := &cobra.Command{
		Use: "add NAME", Short: "Send problems or a heartbeat to a URL", Args: command.Arguments(1, 1),
		Long: `Send problems or a heartbeat to a URL.

The receiver hears when a warning of 'swarmctl cluster health' has lasted, when it becomes
critical, and when it ends. A critical problem is repeated daily. Adding a name again replaces
its URL and format. No command shows the URL.`,
		Example: "  swarmctl notify add shop --url-file webhook.txt --format slack\n" +
			"  swarmctl notify add alive --url-file ping.txt --heartbeat 5m",
		RunE: func(c *cobra.Command, args []string) error {
			number, known := skep.Receiver_Format_value[strings.ToUpper(format)]
			request := &skep.AddReceiverRequest{Name: args[0], Format: skep.Receiver_Format(number)}
			if c.Flags().Changed("heartbeat") {
				request.Heartbeat = durationpb.New(heartbeat)
			}
			switch {
			case urlFile == "":
				return command.UsageError(c, errors.New("specify the file that contains the URL with --url-file"))
			case !known:
				return command.UsageError(c, fmt.Errorf("invalid format %.20q: use %s", format, notifyFormats))
			case request.Heartbeat != nil && c.Flags().Changed("format"):
				return command.UsageError(c, errors.New("a heartbeat has no format: omit --format, or add two receivers"))
			}
			url, err := a.ReadInput(urlFile, notify.MaxURL+len("\r\n"))
			if err != nil {
				return err
			}
			request.Url = strings.ToValidUTF8(strings.TrimSpace(strings.TrimPrefix(string(url), "\ufeff")), " ")
			return withNotifications(a.Conn, func(notifications skep.NotificationsClient) error {
				r, err := notifications.AddReceiver(c.Context(), request)
				if err != nil {
					return err
				}
				if r.Warning != "" {
					a.Warn(r.Warning)
				}
				if a.Format == "json" {
					return output.Inspect(a.Console, r, nil)
				}
				verb := "Added"
				if r.Replaced {
					verb = "Replaced"
				}
				fmt.Fprintf(a.Out, "%s %s; try it with 'swarmctl notify test %[2]s'\n", verb, escape.Line(args[0]))
				return nil
			})
		},
	}
	c.Flags().StringVar(&urlFile, "url-file", "", "`FILE` that contains the URL, or - for standard input")
	c.Flags().StringVar(&format, "format", "json", "`FORMAT` of the messages: "+notifyFormats)
	c.Flags().DurationVar(&heartbeat, "heartbeat", 0, "Instead of messages, request the URL at this `INTERVAL`")
	return c
}

// listedReceiver is a receiver as a row of a list, where its name is its ID.
type listedReceiver struct{ *skep.Receiver }

func (r listedReceiver) GetId() string { return r.Name }

func (r listedReceiver) sends() string {
	if r.Heartbeat != nil {
		return "heartbeat every " + r.Heartbeat.AsDuration().String()
	}
	return strings.ToLower(r.Format.String())
}

func newNotifyListCommand(a *command.App) *cobra.Command {
	type row = listedReceiver
	var options output.ListOptions
	supported := output.Filters[row]{"name": {Match: func(r row, v string) bool { return strings.HasPrefix(r.Name, v) }}}
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List receivers", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			return withNotifications(a.Conn, func(notifications skep.NotificationsClient) error {
				response, err := notifications.ListReceivers(c.Context(), &skep.ListReceiversRequest{})
				if err != nil {
					return err
				}
				var rows []row
				for _, r := range response.Receivers {
					rows = append(rows, row{r})
				}
				return output.List(a.Console, options, rows, output.Listing[row]{Filters: supported, Columns: []output.Column[row]{
					{Title: "NAME", Value: row.GetName},
					{Title: "FORMAT", Value: row.sends},
					{Title: "WAITING", Value: func(r row) string { return fmt.Sprint(r.Waiting) }},
					{Title: "SHORTENED", Value: func(r row) string { return fmt.Sprint(r.Shortened) }},
					{Title: "DROPPED", Value: func(r row) string { return fmt.Sprint(r.Dropped) }},
					{Title: "ERROR", Value: func(r row) string { return cmp.Or(r.Error, "none") }},
				}})
			})
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

func newNotifyRemoveCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "rm NAME", Aliases: []string{"remove"}, Short: "Remove a receiver", Args: command.Arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			return withNotifications(a.Conn, func(notifications skep.NotificationsClient) error {
				_, err := notifications.RemoveReceiver(c.Context(), &skep.RemoveReceiverRequest{Name: args[0]})
				if err == nil {
					fmt.Fprintln(a.Out, escape.Line(args[0]))
				}
				return err
			})
		},
	}
}

func newNotifyTestCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "test NAME", Short: "Have the leader send a test message or a heartbeat", Args: command.Arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			return withNotifications(a.Conn, func(notifications skep.NotificationsClient) error {
				r, err := notifications.TestReceiver(c.Context(), &skep.TestReceiverRequest{Name: args[0]})
				if err != nil {
					return err
				}
				fmt.Fprintln(a.Out, "Delivered to", escape.Line(args[0]))
				if r.Warning != "" {
					a.Warn(r.Warning)
				}
				return nil
			})
		},
	}
}
