package monitorcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/data/claims"
	"skep/internal/sys/escape"
)

const (
	eventTimeLayout = "2006-01-02T15:04:05.000Z07:00"
	// reconnectDelay is the pause before an interrupted event stream is resumed.
	reconnectDelay = time.Second
)

// NewEventsCommand returns "swarmctl events".
func NewEventsCommand(a *command.App) *cobra.Command {
	var (
		filterArgs []string
		since      string
		request    skep.EventsRequest
	)
	c := &cobra.Command{
		Use: "events", Short: "Stream task and node transitions with their causes", Args: command.Arguments(0, 0),
		Long: `Stream task and node transitions with their causes, one per line.

The stream continues through leader changes and restarts of swarmd. Where events
may be missing, it has an event of type gap, which filters never hide.`,
		Example: `  swarmctl events
  swarmctl events --since 10m --no-follow --filter service=web
  swarmctl events --filter state=failed --filter state=down -o json`,
		RunE: func(c *cobra.Command, _ []string) error {
			matches, err := eventFilters().Parse(filterArgs)
			if err != nil {
				return err
			}
			if request.Since, err = command.SinceFlag(since, time.Now()); err != nil {
				return err
			}
			if request.NoFollow && request.Since == nil {
				return errors.New("--no-follow without --since prints nothing: add a time, such as --since 10m")
			}
			err = followEvents(c.Context(), a, &request, matches)
			if !request.NoFollow && c.Context().Err() != nil {
				return command.StoppedFollowing()
			}
			return err
		},
	}
	c.Flags().StringArrayVarP(&filterArgs, "filter", "f", nil, "Filter by `KEY=VALUE`: "+output.OneOf(output.SortedKeys(eventFilters())))
	c.Flags().StringVar(&since, "since", "", "Start at `TIME`: a timestamp (2026-01-02T15:04:05Z), a date, Unix time or an age (10m)")
	c.Flags().BoolVar(&request.NoFollow, "no-follow", false, "Exit after the past events that --since selects")
	return c
}

func eventFilters() output.Filters[*skep.Event] {
	return output.Filters[*skep.Event]{
		"type": output.ByValue(func(e *skep.Event) string { return e.Type.String() }, "node", "task", "volume"),
		"state": output.ByValue((*skep.Event).GetState,
			"new", "pending", "assigned", "accepted", "preparing", "ready", "starting", "running", "stopping",
			"complete", "shutdown", "failed", "rejected", "orphaned", "removed", "moved",
			"joined", "unknown", "down", "disconnected", "active", "pause", "drain", "manager", "worker"),
		"node":    {Match: func(e *skep.Event, v string) bool { return e.NodeId == v || strings.EqualFold(e.NodeName, v) }},
		"service": {Match: func(e *skep.Event, v string) bool { return e.ServiceId == v || strings.EqualFold(e.ServiceName, v) }},
		"task":    {Match: func(e *skep.Event, v string) bool { return e.TaskId == v || strings.HasPrefix(e.TaskName+".", v+".") }},
	}
}

// followEvents prints the matching events. Once the stream has started, it is resumed for as long
// as the manager is unavailable.
func followEvents(ctx context.Context, a *command.App, request *skep.EventsRequest, matches func(*skep.Event) bool) error {
	conn, err := a.Conn.Dial()
	if err != nil {
		return err
	}
	connected := false
	for {
		stream, err := skep.NewEventsClient(conn).Stream(ctx, request)
		for err == nil {
			var r *skep.EventsResponse
			if r, err = stream.Recv(); err == nil {
				connected, err = true, printEvents(a.Console, r.GetEvents(), matches)
				request = &skep.EventsRequest{After: r.GetIndex(), Since: request.GetSince(), NoFollow: request.GetNoFollow()}
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case status.Code(err) != codes.Unavailable || request.GetAfter() == 0 || request.GetNoFollow():
			return err
		case connected:
			connected = false
			a.Warn("the connection to the manager was lost; the events resume when it is available")
		}
		select {
		case <-time.After(reconnectDelay):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func printEvents(c *output.Console, events []*skep.Event, matches func(*skep.Event) bool) error {
	var out bytes.Buffer
	for _, e := range events {
		if e.GetType() != skep.Event_GAP && !matches(e) {
			continue
		}
		if c.Format == "json" {
			data, err := output.MarshalJSON(e)
			if err != nil {
				return err
			}
			if err := json.Compact(&out, data); err != nil {
				return err
			}
		} else {
			out.WriteString(escape.Line(eventText(c, e)))
		}
		out.WriteByte('\n')
	}
	_, err := out.WriteTo(c.Out)
	return err
}

// eventText formats an event: "TIME task web.1.ID on node-1: running -> failed (exit code 1)".
func eventText(c *output.Console, e *skep.Event) string {
	task, node := e.GetTaskName(), cmp.Or(e.GetNodeName(), e.GetNodeId())
	if c.NoResolve {
		task, node = e.GetTaskId(), e.GetNodeId()
	}
	subject, change := "node "+node, e.GetState()
	switch {
	case e.GetType() == skep.Event_GAP:
		subject, change = "gap", "events may be missing"
	case e.GetType() == skep.Event_VOLUME:
		subject, change = claims.DataName(e.GetVolume())+" of "+e.GetTaskName(), change+" to "+node
	case e.GetType() == skep.Event_TASK && node == "":
		subject = "task " + task
	case e.GetType() == skep.Event_TASK:
		subject = "task " + task + " on " + node
	}
	if e.GetPrevious() != "" && e.GetPrevious() != e.GetState() {
		change = e.GetPrevious() + " -> " + change
	}
	if e.GetCause() != "" {
		change += " (" + e.GetCause() + ")"
	}
	return fmt.Sprintf("%s %s: %s", e.GetTime().AsTime().Local().Format(eventTimeLayout), subject, change)
}
