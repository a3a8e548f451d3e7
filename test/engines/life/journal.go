package life

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// journal records the events of a swarm in a file, and keeps those of the current round for a failure's report.
type journal struct {
	file io.Writer

	mu    sync.Mutex
	round []string
}

func (j *journal) printf(format string, args ...any) {
	line := time.Now().UTC().Format("15:04:05.000 ") + fmt.Sprintf(format, args...)
	fmt.Fprintln(j.file, line)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.round = append(j.round, line)
}

// take returns the events since the last call.
func (j *journal) take() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	events := strings.Join(j.round, "\n")
	j.round = nil
	return events
}
