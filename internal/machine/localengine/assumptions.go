package localengine

import (
	"maps"
	"slices"
	"sync"
)

// An Assumption is something that swarmd takes from an engine without a documented promise. Its text is for the health
// report, and says what swarmd has not found and what no longer works. docs/contributing/assumptions.md lists them all.
type Assumption string

// Assumptions remembers which assumptions an engine does not meet. The zero value is ready for use.
type Assumptions struct {
	mu    sync.Mutex
	unmet map[Assumption]bool
}

// Record stores the result of the latest look at an assumption. A caller that could not tell must not call it.
func (a *Assumptions) Record(assumption Assumption, holds bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if holds {
		delete(a.unmet, assumption)
		return
	}
	if a.unmet == nil {
		a.unmet = map[Assumption]bool{}
	}
	a.unmet[assumption] = true
}

// Forget drops all results, for an engine that has been replaced by another version.
func (a *Assumptions) Forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.unmet)
}

// Unmet returns the sorted texts of the assumptions that did not hold at their latest look.
func (a *Assumptions) Unmet() (texts []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, assumption := range slices.Sorted(maps.Keys(a.unmet)) {
		texts = append(texts, string(assumption))
	}
	return texts
}
