package dockerapi

import (
	"net/http"
	"time"

	"github.com/moby/moby/api/types/network"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
)

// pruneNetworks removes the unused networks of the engine and, if it is available, the swarm.
func (h *Handler) pruneNetworks(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	f, err := parseFilters(r, "label", "label!", "until")
	if err != nil {
		return err
	}
	until, err := pruneCutoff(f["until"], time.Now())
	if err != nil {
		return err
	}
	shared, err := h.swarmNetworks(ctx)
	if err != nil && (h.engine == nil || !h.unavailable(ctx, err)) {
		return err
	}
	var report network.PruneReport
	if h.engine != nil {
		if report, err = callEngine[network.PruneReport](ctx, h.engine, http.MethodPost, r.URL.Path, r.URL.Query()); err != nil {
			return err
		}
	}
	for _, n := range shared {
		excluded := len(f["label!"]) > 0 && f.matchLabels("label!", n.Labels)
		if n.Ingress || excluded || n.Created.After(until) || !f.matchLabels("label", n.Labels) {
			continue
		}
		switch _, err := h.control.RemoveNetwork(ctx, &api.RemoveNetworkRequest{NetworkId: n.ID}); status.Code(err) {
		case codes.OK:
			report.NetworksDeleted = append(report.NetworksDeleted, n.Name)
		case codes.FailedPrecondition, codes.NotFound: // in use, or already removed
		default:
			return err
		}
	}
	return writeJSON(w, http.StatusOK, report)
}

// pruneCutoff parses the until filter: an age, a date or a Unix timestamp.
func pruneCutoff(values []string, now time.Time) (time.Time, error) {
	if len(values) == 0 {
		return now, nil
	}
	if len(values) > 1 {
		return now, invalid("specify at most one until filter")
	}
	text := values[0]
	if age, err := time.ParseDuration(text); err == nil && text != "0" {
		return now.Add(-age), nil
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15", "2006-01-02T15:04", "2006-01-02T15:04:05"} {
		for _, zone := range []string{"", "Z07:00"} {
			if t, err := time.ParseInLocation(layout+zone, text, now.Location()); err == nil {
				return t, nil
			}
		}
	}
	return parseTime("until", text)
}
