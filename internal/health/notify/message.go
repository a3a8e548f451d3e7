package notify

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/sys/escape"
)

// report is a health report, which lists the most severe problems first.
type report = *skep.ClusterHealthResponse

// These limits, in bytes and lines, bound the size of a stored message.
const maxWhat, maxWhy, maxNext, maxConsequences = 200, 1200, 600, 5

func newMessage(event skep.Notification_Event, at time.Time, p *skep.Problem, text string) *skep.Notification {
	return &skep.Notification{
		Id: rand.Text(), Event: event, Time: timestamppb.New(at.Truncate(time.Second)), Problem: p, Text: text,
	}
}

// describe returns a message about a problem of r, together with the problems that it causes. remark, if any,
// follows the title.
func describe(r report, event skep.Notification_Event, at time.Time, p *skep.Problem, remark string) *skep.Notification {
	p = proto.CloneOf(p)
	p.CheckOutput = "" // it can contain anything that the application knows
	p.What, p.Why, p.Next = line(p.What, maxWhat), line(p.Why, maxWhy), line(p.Next, maxNext)
	lines := []string{"Warning: " + p.What}
	if event == skep.Notification_REMINDER {
		lines[0] = "Still critical: " + p.What
	} else if p.Severity == skep.Problem_CRITICAL {
		lines[0] = "Critical: " + p.What
	}
	if remark != "" {
		lines = append(lines, remark)
	}
	if p.Severity == skep.Problem_CRITICAL && isAboutManager(r, p) {
		lines = append(lines, line(r.Verdict, 2*maxWhat))
	}
	if p.Why != "" {
		lines = append(lines, "Why: "+p.Why)
	}
	consequences := slices.DeleteFunc(slices.Clone(r.Problems), func(other *skep.Problem) bool { return other.CausedBy != p.Id })
	for _, other := range consequences[:min(len(consequences), maxConsequences)] {
		lines = append(lines, "Also: "+line(other.What, maxWhat))
	}
	if more := len(consequences) - maxConsequences; more > 0 {
		lines = append(lines, fmt.Sprintf("Also: %d more; see 'swarmctl cluster health'", more))
	}
	if p.Next != "" {
		lines = append(lines, "Next: "+p.Next)
	}
	return newMessage(event, at, p, strings.Join(append(lines, movedPorts(r, p)...), "\n"))
}

// resolved returns the message about the end of a problem.
func resolved(r report, at time.Time, p *skep.Problem) *skep.Notification {
	lines := append([]string{"Resolved: " + p.What}, movedPorts(r, p)...)
	return newMessage(skep.Notification_ENDED, at, p, strings.Join(lines, "\n"))
}

// movedPorts names the host ports that an outage has taken to another machine. For visitors, it lasts until DNS follows.
func movedPorts(r report, outage *skep.Problem) (lines []string) {
	for _, p := range r.Problems {
		if p.Id != problem.HostPortMoved.ID(p.ServiceId) {
			continue
		}
		switch outage.Id {
		case problem.NodeDown.ID(p.NodeId), problem.ServiceFailing.ID(p.ServiceId), problem.DataNotRestored.ID(""):
			lines = append(lines, "Check DNS: "+line(p.What, 2*maxWhat))
		}
	}
	return lines[:min(len(lines), maxConsequences)]
}

func isAboutManager(r report, p *skep.Problem) bool {
	return slices.ContainsFunc(r.Managers, func(m *skep.ManagerHealth) bool { return m.NodeId == p.NodeId })
}

func titleOf(m *skep.Notification) string {
	title, _, _ := strings.Cut(m.Text, "\n")
	return title
}

// shortened returns a copy of m with only its title.
func shortened(m *skep.Notification) *skep.Notification {
	m = proto.CloneOf(m)
	m.Text, m.Problem = titleOf(m), withoutDetails(m.Problem)
	return m
}

// withoutDetails returns a copy of p without its cause and remedy.
func withoutDetails(p *skep.Problem) *skep.Problem {
	if p = proto.CloneOf(p); p != nil {
		p.Why, p.Next = "", ""
	}
	return p
}

// line returns text as one line without control characters, shortened to about limit bytes.
func line(text string, limit int) string { return clip(escape.Line(text), limit) }

func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}
