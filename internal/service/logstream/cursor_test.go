package logstream

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
)

// lines parses words such as "a5x": task a wrote the word at second 5.
func lines(text string) (messages []*api.LogMessage) {
	for word := range strings.FieldsSeq(text) {
		messages = append(messages, &api.LogMessage{
			Context: &api.LogContext{TaskId: word[:1]}, Timestamp: &timestamppb.Timestamp{Seconds: int64(word[1] - '0')}, Data: []byte(word),
		})
	}
	return messages
}

func TestResume(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name                    string
		tail                    int64
		delivered, stored, want string
	}{
		{"equal timestamps", 0, "a1 a2x a2y", "a1 a2x a2y a2z a3", "a2z a3"},
		{"tasks at different positions", 0, "a1 b8", "b8 b9 a1 a2", "b9 a2"},
		{"task that delivered nothing", 0, "a8", "a8 b1 b2", "b1 b2"},
		{"tail is applied once", -2, "a3", "a1 a2 a3 a6 a7 a8", "a6 a7 a8"},
		{"tail of a silent task", -2, "", "a6 a7 a8", "a6 a7 a8"},
		{"no existing lines wanted", TailNone, "", "a1 a4 a6 a7", "a6 a7"},
		{"streams stored out of order", 0, "a1 a3 a2", "a1 a3 a2 a4", "a4"},
		{"clock set back", 0, "a7", "a7 a2 a3", "a2 a3"},
		{"rotated before the position", 0, "a1 a2", "a2 a3", "a3"},
		{"rotated past the position", 0, "a1 a2", "a7 a8", "notice a7 a8"},
	} {
		c := NewCursor(&api.LogSubscriptionOptions{Follow: true, Tail: test.tail}, time.Unix(5, 0))
		c.Filter(lines(test.delivered))
		options := c.Resume()
		var got []string
		for _, stored := range lines(test.stored) {
			if stored.GetTimestamp().GetSeconds() < options.GetSince().GetSeconds() {
				continue
			}
			for _, m := range c.Filter([]*api.LogMessage{stored}) {
				if IsNotice(m) {
					m.Data = []byte("notice")
				}
				got = append(got, string(m.GetData()))
			}
		}
		if strings.Join(got, " ") != test.want || options.GetTail() != 0 {
			t.Errorf("%s: got %q with tail %d, want %q", test.name, got, options.GetTail(), test.want)
		}
	}
}
