package output

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/sys/escape"
)

// Step is the progress of an operation.
type Step struct {
	Text      string
	Done, All int // for the progress bar; zero if there is nothing to count
	Reached   bool
	Parts     []Part
	// Delayed means that a task is waiting out its stop delay, or a deploy its grace period, which the default timeout does not count.
	Delayed bool
	Wait
	// Timeout is when the whole wait ends. A command that polls supplies its own.
	Timeout time.Time
}

// Wait is what a step or a part shows besides its text.
type Wait struct {
	// TaskID names a starting task, and Check is the output of its failing health check.
	TaskID, Check string
	// deadline is when the swarm gives up. It is zero or past if there is none.
	deadline time.Time
}

// WaitOf converts the leader's description of a wait, which may be nil.
func WaitOf(w *skep.Wait) Wait {
	return Wait{TaskID: w.GetTaskId(), deadline: w.GetDeadline().AsTime()}
}

// lines returns text and the output of the check, escaped for a terminal.
func (w Wait) lines(text string) []string {
	if w.Check == "" {
		return []string{escape.Line(text)}
	}
	return []string{escape.Line(text), "    | health check: " + escape.Line(w.Check)}
}

// Part is the progress of a piece of an operation, such as one service of a stack.
type Part struct {
	Name, Text string
	Finished   bool
	// Brief marks a state that ends at once, and so gets no line in a pipe.
	Brief bool
	Wait
}

// String formats s for an error message.
func (s Step) String() string {
	const maxParts = 10
	lines, parts := s.lines(s.Text), s.unfinished()
	for i, p := range parts {
		if i == maxParts-1 && len(parts) > maxParts {
			lines = append(lines, fmt.Sprintf("  and %d more", len(parts)-i))
			break
		}
		lines = append(lines, p.lines("  "+p.Name+" "+p.Text)...)
	}
	return strings.Join(lines, "\n")
}

func (s Step) unfinished() []Part {
	return slices.DeleteFunc(slices.Clone(s.Parts), func(p Part) bool { return p.Finished })
}
