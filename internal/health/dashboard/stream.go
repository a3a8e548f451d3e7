package dashboard

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

const (
	eventStreamType = "text/event-stream"
	// refreshInterval is the minimum time between two renderings of a page, and between heartbeats.
	refreshInterval = time.Second
	// writeTimeout disconnects a browser that has stopped reading.
	writeTimeout = 30 * time.Second
)

// event is the data of a server-sent event. An empty one is a heartbeat.
type event struct {
	HTML  string    `json:"html,omitempty"`
	Lines []logLine `json:"lines,omitempty"`
	// Replay starts a subscription to logs, which repeats the last lines.
	Replay bool `json:"replay,omitempty"`
	// Missing says which log lines cannot be read now. Every event of a log stream has its current value.
	Missing string `json:"missing,omitempty"`
	// End explains why a log stream has ended. The browser does not reconnect after it.
	End string `json:"end,omitempty"`
}

// send writes and flushes one event.
func send(w http.ResponseWriter, e event) error {
	w.Header().Set("Content-Type", eventStreamType)
	c := http.NewResponseController(w)
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	fmt.Fprint(w, "data: ")
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(e); err != nil {
		return err
	}
	fmt.Fprint(w, "\n")
	return c.Flush()
}
