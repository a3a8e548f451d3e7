package notify

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

func TestNewsIsSentOnceAndInFull(t *testing.T) {
	run(t, func(f *fixture) {
		f.add("ops", "/ok", skep.Receiver_JSON, nil)
		f.add("chat", "/slack", skep.Receiver_SLACK, nil)
		record := &skep.AutoUpdates{Stack: "shop"}
		for _, id := range []string{"a", "b", "c", "d"} {
			record.News = append(record.News, &skep.Notification{
				Id: id, Event: skep.Notification_NEWS, Time: timestamppb.Now(), Problem: &skep.Problem{Id: id}, Text: "title\ndetails",
			})
		}
		if err := f.cfg.Store.Update(f.t.Context(), func(tx *store.Tx) error { return collection.AutoUpdates().Put(tx, record) }); err != nil {
			f.t.Fatal(err)
		}
		f.report(time.Minute)
		f.changeLeader()
		f.report(2 * newsLifetime)
		f.expect("NEWS a", "NEWS b", "NEWS c", "NEWS d")
		var bodies string
		for _, r := range f.take("/slack") {
			bodies += r.body
		}
		if strings.Count(bodies, "details") != len(record.News) {
			f.t.Errorf("the chat got %s", bodies)
		}
		f.add("late", "/late", skep.Receiver_JSON, nil)
		if f.report(time.Minute); len(f.take("/late")) > 0 {
			f.t.Error("a new receiver got old news")
		}
	})
}
