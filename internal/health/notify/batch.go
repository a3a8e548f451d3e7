package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
)

// maxInFull is the number of messages up to which a chat message has the details of each.
const maxInFull = 3

// batch is the messages of one request. Each is about another problem.
type batch []*skep.Notification

// nextBatch returns the start of a queue, which must not be empty.
func nextBatch(to *skep.Receiver, queue []*skep.Notification) batch {
	b, l, titles := batch{queue[0]}, layoutOf(to), 0
	for _, m := range queue[1:] {
		titles += len(l.escape.Replace(titleOf(m) + "\n"))
		hasNews := m.Event == skep.Notification_NEWS || b[0].Event == skep.Notification_NEWS // no command shows it again in full
		if !isChat(to) || hasNews || titles > l.limit/2 || b.concerns(m.Problem.GetId()) {
			break
		}
		b = append(b, m)
	}
	return b
}

func (b batch) concerns(problemID string) bool {
	return slices.ContainsFunc(b, func(m *skep.Notification) bool { return m.Problem.GetId() == problemID })
}

func (b batch) worstFirst() batch {
	return slices.SortedStableFunc(slices.Values(b), func(x, y *skep.Notification) int {
		if x.Event == skep.Notification_ENDED && y.Event == skep.Notification_ENDED {
			// Only the first message is sure to keep its details.
			return cmp.Compare(strings.Count(y.Text, "\n"), strings.Count(x.Text, "\n"))
		}
		return cmp.Compare(urgencyOf(y), urgencyOf(x))
	})
}

// urgencyOf returns the severity of a message's problem, or zero for good news.
func urgencyOf(m *skep.Notification) skep.Problem_Severity {
	if isGoodNews(m) {
		return 0
	}
	return m.Problem.GetSeverity()
}

func isGoodNews(m *skep.Notification) bool {
	if m.Event == skep.Notification_NEWS {
		return m.Problem.GetSeverity() < skep.Problem_WARNING
	}
	return m.Event == skep.Notification_ENDED
}

// layout turns messages into the text of one chat message.
type layout struct {
	prefix string
	// escape keeps text from being taken for markup.
	escape *strings.Replacer
	// limit is the size of the escaped text, in bytes.
	limit int
}

// text returns the first message of b in full. The others follow in full if they are few and fit, and otherwise
// as their titles. If that is too long, the longest lines of the first message are cut.
func (l layout) text(b batch) string {
	var texts, titles []string
	for _, m := range b {
		texts, titles = append(texts, m.Text), append(titles, titleOf(m))
	}
	if slices.Equal(texts, titles) && len(b) > 1 {
		return l.fit(titles[0], "\n"+strings.Join(titles[1:], "\n"))
	}
	if all := l.escape.Replace(l.prefix + strings.Join(texts, "\n\n")); len(b) <= maxInFull && len(all) <= l.limit {
		return all
	}
	if len(b) == 1 {
		return l.fit(texts[0], "")
	}
	others := fmt.Sprintf("\n\n%d more; 'swarmctl cluster health' has the details:\n", len(b)-1)
	return l.fit(texts[0], others+strings.Join(titles[1:], "\n"))
}

// fit returns first and rest, with the lines of first cut to a length at which the whole is within the limit.
func (l layout) fit(first, rest string) string {
	for width := len(first); ; width = width * 9 / 10 {
		lines := strings.Split(first, "\n")
		for i := range lines {
			lines[i] = clip(lines[i], width)
		}
		if text := l.escape.Replace(l.prefix + strings.Join(lines, "\n") + rest); len(text) <= l.limit || width == 0 {
			return text
		}
	}
}
