package notify

import (
	"slices"
	"time"

	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

// newsLifetime is how long a piece of news waits for room in a queue, or for a receiver to be added.
const newsLifetime = 24 * time.Hour

// recentNews returns the messages that the automatic updates have stored, oldest first.
func recentNews(s *store.Snapshot, now time.Time) (news []*skep.Notification) {
	for _, record := range collection.AutoUpdates().All(s) {
		news = append(news, record.News...)
	}
	slices.SortStableFunc(news, func(a, b *skep.Notification) int { return a.Time.AsTime().Compare(b.Time.AsTime()) })
	return slices.DeleteFunc(news, func(m *skep.Notification) bool { return now.Sub(m.Time.AsTime()) > newsLifetime })
}

// tell queues the news that the receiver has not had.
func (t *tracker) tell(news []*skep.Notification, at instant) {
	var told []string
	for _, m := range news {
		if !slices.Contains(t.progress.Told, m.Id) {
			if !t.hasRoom() {
				continue
			}
			t.queue(m, at)
		}
		told = append(told, m.Id)
	}
	t.progress.Told = told
}
