package stackcmd

import (
	"slices"
	"strings"
)

// Without a terminal, these limit the log lines that a deploy prints while it waits.
const (
	maxLogBytesPerService = 4 << 10
	maxLogBytes           = 8 << 10
)

// logBudget counts the log lines that a deploy has printed. The zero value has counted none.
type logBudget struct {
	used  map[string]int // in bytes, by service
	total int
	// exhausted lists the services whose logs are no longer printed.
	exhausted []string
}

// take returns what is to be printed of an excerpt, which is a title and log lines. The first excerpt of a service that
// does not fit keeps its last lines, and says where the others are. Later ones become "".
func (b *logBudget) take(service, excerpt string) string {
	if slices.Contains(b.exhausted, service) {
		return ""
	}
	if b.used == nil {
		b.used = map[string]int{}
	}
	room := max(min(maxLogBytesPerService-b.used[service], maxLogBytes-b.total), 0)
	if len(excerpt) > room {
		b.exhausted = append(b.exhausted, service)
		excerpt = lastLinesOf(excerpt, room) + "Further log lines of " + service + " are left out: see 'swarmctl service logs " + service + "'."
	}
	b.used[service] += len(excerpt)
	b.total += len(excerpt)
	return excerpt
}

// lastLinesOf returns the title of an excerpt and those of its last lines that fit in size bytes, or "" if none does.
func lastLinesOf(excerpt string, size int) string {
	title, lines, _ := strings.Cut(excerpt, "\n")
	for len(lines) > size {
		_, lines, _ = strings.Cut(lines, "\n")
	}
	if lines == "" {
		return ""
	}
	return title + "\n" + lines + "\n"
}
