package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/internal/access/rights"
	"skep/internal/engine/convert"
)

type event = verbatim[events.Message]

// actorFilters select events by a prefix of their object's name or ID.
var actorFilters = []string{"config", "container", "daemon", "image", "network", "node", "plugin", "secret", "service", "volume"}

// eventQuery is a parsed /events request.
type eventQuery struct {
	caller       *rights.Caller
	filters      filters
	rawFilters   string
	since, until time.Time // zero if unset
}

func parseEventQuery(r *http.Request) (q eventQuery, err error) {
	params := r.URL.Query()
	q.caller = rights.From(r.Context())
	q.rawFilters = params.Get("filters")
	if q.filters, err = parseFilters(r, append([]string{"event", "label", "scope", "type"}, actorFilters...)...); err != nil {
		return q, err
	}
	if q.since, err = parseTime("since", params.Get("since")); err != nil {
		return q, err
	}
	if q.until, err = parseTime("until", params.Get("until")); err != nil {
		return q, err
	}
	if q.endsBefore(q.since) {
		return q, invalid("'since' cannot be after 'until'")
	}
	return q, nil
}

func (q eventQuery) endsBefore(t time.Time) bool { return !q.until.IsZero() && q.until.Before(t) }

// selectFrom returns the swarm events that match. The engine filters its own.
func (q eventQuery) selectFrom(batch []*swarmEvent) []event {
	var out []event
	for _, m := range batch {
		at := time.Unix(0, m.TimeNano)
		if !at.Before(q.since) && !q.endsBefore(at) && q.caller.Sees(m.subject) && matchEvent(q.filters, &m.Message) {
			out = append(out, event{value: m.Message})
		}
	}
	return out
}

func matchEvent(f filters, m *events.Message) bool {
	isActor := func(prefix string) bool {
		return strings.HasPrefix(m.Actor.ID, prefix) || strings.HasPrefix(m.Actor.Attributes["name"], prefix)
	}
	for _, key := range actorFilters {
		if !f.matchFunc(key, isActor) {
			return false
		}
	}
	return f.match("type", string(m.Type)) && f.match("event", string(m.Action)) && f.match("scope", m.Scope) && f.matchLabels("label", m.Actor.Attributes)
}

// needsEngine reports whether any local event could match.
func (q eventQuery) needsEngine() bool {
	return q.filters.match("scope", "local") && q.filters.matchFunc("type", func(kind string) bool {
		return events.Type(kind) == events.NetworkEventType || !slices.Contains(convert.EventTypes(), events.Type(kind))
	})
}

// streamEvents replays the requested past events of both sources in order, then follows both. The
// stream ends rather than skip events: when the engine stops, or the client falls too far behind.
func (h *Handler) streamEvents(w http.ResponseWriter, r *http.Request) error {
	q, err := parseEventQuery(r)
	if err != nil {
		return err
	}
	var readers sync.WaitGroup
	defer readers.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()

	now := time.Now()
	batch, position, more := h.history.read(0)
	pending, err := h.pastEvents(ctx, q, batch, now)
	if err != nil {
		return err
	}
	local := make(chan event)
	if h.engine != nil && q.needsEngine() && !q.endsBefore(now) {
		body, err := h.engine.open(ctx, http.MethodGet, "/events", url.Values{"filters": {q.rawFilters}, "since": {formatTime(now.Add(time.Nanosecond))}})
		if err != nil {
			return err
		}
		readers.Go(func() {
			defer cancel()
			_ = readEvents(body, func(e event) { // any end of the engine's stream ends the client's
				select {
				case local <- e:
				case <-ctx.Done():
				}
			})
		})
	}
	var deadline <-chan time.Time
	if !q.until.IsZero() {
		deadline = time.After(time.Until(q.until))
	}

	format := eventMediaType(r)
	w.Header().Set("Content-Type", format)
	for sendEvents(w, format, pending) {
		select {
		case e := <-local:
			pending = []event{e}
		case <-more:
			from := position
			if batch, position, more = h.history.read(from); position-from > historySize {
				h.log.Warn("disconnecting a Docker API client that reads events too slowly")
				return nil
			}
			pending = q.selectFrom(batch)
		case <-deadline:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// pastEvents merges the swarm's history with the engine's, up to now.
func (h *Handler) pastEvents(ctx context.Context, q eventQuery, history []*swarmEvent, now time.Time) ([]event, error) {
	if q.since.IsZero() && q.until.IsZero() || q.since.After(now) {
		return nil, nil
	}
	past := q.selectFrom(history)
	if h.engine == nil || !q.needsEngine() {
		return past, nil
	}
	params := url.Values{"filters": {q.rawFilters}, "until": {formatTime(now)}}
	if q.endsBefore(now) {
		params.Set("until", formatTime(q.until))
	}
	if !q.since.IsZero() {
		params.Set("since", formatTime(q.since))
	}
	body, err := h.engine.open(ctx, http.MethodGet, "/events", params)
	if err != nil {
		return nil, err
	}
	err = readEvents(body, func(e event) { past = append(past, e) })
	slices.SortStableFunc(past, func(a, b event) int { return cmp.Compare(a.value.TimeNano, b.value.TimeNano) })
	return past, err
}

// readEvents consumes and closes an engine's event stream. It skips swarm events, which an engine
// reports while it is a manager during a takeover, because the history has them too.
func readEvents(body io.ReadCloser, handle func(event)) error {
	defer body.Close()
	for decoder := json.NewDecoder(body); ; {
		var e event
		if err := decoder.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the engine's events: %w", err)
		}
		if e.value.Scope != convert.SwarmScope {
			handle(e)
		}
	}
}
