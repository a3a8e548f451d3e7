package dockerapi

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client/pkg/versions"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/service/logstream"
)

// logTimeFormat is RFC 3339 with a fixed width.
const logTimeFormat = "2006-01-02T15:04:05.000000000Z07:00"

func (h *Handler) serviceLogs(w http.ResponseWriter, r *http.Request) error {
	s, err := h.findService(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return h.streamLogs(w, r, &api.LogSelector{ServiceIds: []string{s.Id}}, s.Spec.GetTask())
}

func (h *Handler) taskLogs(w http.ResponseWriter, r *http.Request) error {
	t, err := h.findTask(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return h.streamLogs(w, r, &api.LogSelector{TaskIds: []string{t.Id}}, t.Spec)
}

// streamLogs writes each batch before it receives the next, so gRPC flow control slows the agents
// down to the pace of the client.
func (h *Handler) streamLogs(w http.ResponseWriter, r *http.Request, tasks *api.LogSelector, spec *api.TaskSpec) error {
	options, err := logOptions(r)
	if err != nil {
		return err
	}
	format := logFormat{framed: !spec.GetContainer().GetTty(), timestamps: boolParam(r, "timestamps"), details: boolParam(r, "details")}
	w.Header().Set("Content-Type", "application/vnd.docker.raw-stream")
	if format.framed && versions.GreaterThanOrEqualTo(apiVersion(r.Context()), "1.42") {
		w.Header().Set("Content-Type", "application/vnd.docker.multiplexed-stream")
	}
	send := func(batch []*api.LogMessage) error {
		for _, m := range batch {
			if _, err := w.Write(format.message(m)); err != nil {
				return err
			}
		}
		return http.NewResponseController(w).Flush()
	}
	if err = send(nil); err == nil { // sends the header
		err = logstream.Read(r.Context(), api.NewLogsClient(h.conn), &api.SubscribeLogsRequest{Selector: tasks, Options: options}, send)
	}
	if err != nil {
		_, _ = w.Write(format.frame(stdcopy.Systemerr, fmt.Appendf(nil, "Error grabbing logs: %s\n", status.Convert(err).Message())))
	}
	return nil
}

func logOptions(r *http.Request) (*api.LogSubscriptionOptions, error) {
	options := &api.LogSubscriptionOptions{Follow: boolParam(r, "follow")}
	if boolParam(r, "stdout") {
		options.Streams = append(options.Streams, api.LogStream_LOG_STREAM_STDOUT)
	}
	if boolParam(r, "stderr") {
		options.Streams = append(options.Streams, api.LogStream_LOG_STREAM_STDERR)
	}
	if len(options.Streams) == 0 {
		return nil, invalid("no stream selected: set stdout, stderr or both")
	}
	if text := r.URL.Query().Get("tail"); text != "" && text != "all" {
		lines, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, invalid(`invalid tail %.80q: use a number or "all"`, text)
		}
		options.Tail = -max(lines, -1) - 1 // a negative number selects all lines
	}
	since, err := parseTime("since", r.URL.Query().Get("since"))
	if since.Unix() > 0 {
		options.Since = timestamppb.New(since)
	}
	return options, err
}

type logFormat struct{ framed, timestamps, details bool }

func (f logFormat) message(m *api.LogMessage) []byte {
	var line []byte
	if f.timestamps {
		line = append(m.GetTimestamp().AsTime().AppendFormat(line, logTimeFormat), ' ')
	}
	if f.details {
		attrs := url.Values{}
		for _, a := range m.Attrs {
			attrs.Set(a.Key, a.Value)
		}
		attrs.Set("com.docker.swarm.node.id", m.GetContext().GetNodeId())
		attrs.Set("com.docker.swarm.service.id", m.GetContext().GetServiceId())
		attrs.Set("com.docker.swarm.task.id", m.GetContext().GetTaskId())
		line = append(line, strings.ReplaceAll(attrs.Encode(), "&", ",")+" "...)
	}
	stream := stdcopy.Stdout
	if m.Stream == api.LogStream_LOG_STREAM_STDERR {
		stream = stdcopy.Stderr
	}
	return f.frame(stream, append(line, m.Data...))
}

func (f logFormat) frame(stream stdcopy.StdType, payload []byte) []byte {
	if !f.framed {
		return payload
	}
	return append(binary.BigEndian.AppendUint32([]byte{byte(stream), 0, 0, 0}, uint32(len(payload))), payload...)
}
