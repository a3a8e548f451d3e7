package nodelinknode

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/model"
)

func TestOneUserLeavesSlotsForOthers(t *testing.T) {
	t.Parallel()
	r := New(Config{})
	for name, test := range map[string]struct {
		slots   *slots
		request *skep.ManagerMessage
	}{
		"exec":    {&r.sessions, &skep.ManagerMessage{Message: &skep.ManagerMessage_Exec{}}},
		"copy":    {&r.sessions, &skep.ManagerMessage{Message: &skep.ManagerMessage_Copy{}}},
		"forward": {&r.sessions, &skep.ManagerMessage{Message: &skep.ManagerMessage_Dial{}}},
		"stats":   {&r.queries, &skep.ManagerMessage{Message: &skep.ManagerMessage_Measure{}}},
	} {
		s := test.slots
		take := func(account string) (n int) {
			for s.acquire(account) == nil {
				n++
			}
			return n
		}
		s.holders = nil
		if n := take("ci"); n != s.limit/2 {
			t.Errorf("%s: one user got %d of %d", name, n, s.limit)
		}
		test.request.Account = "ci"
		err := r.answer(t.Context(), nil, test.request)
		if model.KindOf(err) != model.Exhausted || !strings.Contains(err.Error(), "for one user") {
			t.Errorf("%s: got %v", name, err)
		}
		if n := take("ann"); n != s.limit/2 {
			t.Errorf("%s: another user got %d of %d", name, n, s.limit)
		}
		s.release("ci")
		if n := take(""); n != 1 {
			t.Errorf("%s: a local admin got %d after one was released", name, n)
		}
	}
}
