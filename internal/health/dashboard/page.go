package dashboard

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"skep/internal/sys/escape"
	"skep/rpc"
	"skep/store"
)

const (
	// idleFactor keeps a stream idle for this multiple of the time that its last rendering took, so
	// that a large swarm refreshes more slowly instead of occupying the manager.
	idleFactor = 4
	// maxRefreshInterval must stay below the timeout in app.js.
	maxRefreshInterval = 4 * time.Second
)

// request is a page request, bound to one snapshot.
type request struct {
	*http.Request
	manager  Manager
	snapshot *store.Snapshot
	now      time.Time
	polls    *polls
}

func (r request) hasLeader() bool { return hasLeader(r.manager) }

func hasLeader(m Manager) bool {
	leader, _ := m.Leadership().Leader()
	return leader != rpc.LeaderInfo{}
}

// page is a template with its data.
type page struct {
	template string
	data     any
}

type pageBuilder func(request) page

func notFound(kind string) page { return page{"not-found", kind} }

// servePage responds with a page, or with a stream of its versions if the client accepts events.
// Rendering periodically covers every source of change: the store, raft, the leader and the clock.
func (s *Server) servePage(w http.ResponseWriter, r *http.Request, build pageBuilder) {
	ctx, cancel := context.WithCancel(r.Context())
	r = r.WithContext(ctx)
	var polls polls
	defer polls.running.Wait()
	defer cancel()
	for previous := ""; ; {
		m, err := s.authorize(r)
		if err != nil {
			return // the browser reconnects and receives the error
		}
		start := time.Now()
		html, err := s.render(request{r, m, m.Store().Read(), s.cfg.Now(), &polls}, build)
		if err != nil {
			s.cfg.Log.ErrorContext(r.Context(), "failed to render a dashboard page", slog.Any("error", err))
			http.Error(w, "failed to render the page; see the swarmd log", http.StatusInternalServerError)
			return
		}
		if r.Header.Get("Accept") != eventStreamType {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			fmt.Fprint(w, html)
			return
		}
		pause := min(max(idleFactor*time.Since(start), refreshInterval), maxRefreshInterval)
		var e event
		if html != previous {
			e.HTML, previous = html, html
		}
		if send(w, e) != nil {
			return
		}
		select {
		case <-time.After(pause):
		case <-r.Context().Done():
			return
		}
	}
}

func (s *Server) render(r request, build pageBuilder) (string, error) {
	p, templates := build(r), s.current
	if !r.hasLeader() {
		templates = s.lastKnown
	}
	var html strings.Builder
	if err := templates.ExecuteTemplate(&html, "leader-banner", nil); err != nil {
		return "", err
	}
	err := templates.ExecuteTemplate(&html, p.template, p.data)
	return escape.Lines(html.String()), err // html/template keeps characters that reorder text
}

// pager describes one page of a list. Previous and Next are page numbers, or 0 if there is none.
type pager struct{ First, Last, Total, Previous, Next int }

// paginate returns the items on the page that r selects. A page that no longer exists selects the last.
func paginate[T any](r request, items []T, size int) ([]T, pager) {
	number, _ := strconv.Atoi(r.URL.Query().Get("page"))
	number = max(min(number, (len(items)+size-1)/size), 1)
	start, end := (number-1)*size, min(number*size, len(items))
	p := pager{First: start + 1, Last: end, Total: len(items), Previous: number - 1}
	if end < len(items) {
		p.Next = number + 1
	}
	return items[start:end], p
}

// head returns up to n items and the number of remaining ones.
func head[T any](items []T, n int) ([]T, int) {
	n = min(n, len(items))
	return items[:n], len(items) - n
}
