package nodelinknode

import (
	"slices"
	"sync"

	"skep/internal/access/rights"
	"skep/model"
)

// slots limits the concurrent requests of one kind, in total and per account. The node counts them,
// because a user's requests may come through several managers.
type slots struct {
	limit int
	what  string // the requests, as errors name them

	mu      sync.Mutex
	holders []string // the account of each request
}

// acquire takes a slot, or returns an Exhausted error.
func (s *slots) acquire(account string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := 0
	for _, holder := range s.holders {
		if holder == account {
			own++
		}
	}
	const reached = "it has reached its limit of %d %s%s: try again when some have ended"
	switch share := rights.Share(s.limit); {
	case account != "" && own >= share:
		return model.Errorf(model.Exhausted, reached, share, s.what, " for one user")
	case len(s.holders) >= s.limit:
		return model.Errorf(model.Exhausted, reached, s.limit, s.what, "")
	}
	s.holders = append(s.holders, account)
	return nil
}

func (s *slots) release(account string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.holders, account)
	s.holders = slices.Delete(s.holders, i, i+1)
}
