package store

import "context"

// HistoryPage is a part of the retained history of commits.
type HistoryPage struct {
	// Commits holds every commit whose index is in (From, To].
	Commits  []Commit
	From, To uint64
	// Applied is the last applied index. More history follows if it is greater than To.
	Applied uint64
}

// History returns the commits after an index: about limit changes, and only whole commits. If the
// index is outside the retained history, the page starts at the nearest retained index.
//
// Unlike a subscription, it queues nothing for a slow reader.
func (s *Store) History(after uint64, limit int) HistoryPage {
	s.mu.Lock()
	defer s.mu.Unlock()
	page := HistoryPage{From: min(max(after, s.feed.floor), s.applied), To: s.applied, Applied: s.applied}
	entries, err := s.feed.since(page.From)
	if err != nil { // the state was just replaced
		page.From = s.applied
	}
	for _, e := range entries {
		page.Commits = append(page.Commits, e.Commit)
		if limit -= len(e.Changes); limit <= 0 {
			page.To = e.Index
			break
		}
	}
	return page
}

// AwaitHistory blocks until an entry after the given index is applied.
func (s *Store) AwaitHistory(ctx context.Context, after uint64) error { return s.await(ctx, after+1) }
