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
	// version is that of the engine which the results are about.
	version string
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

// setVersion drops all results if the engine has been replaced by another version.
func (a *Assumptions) setVersion(version string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if version != a.version {
		clear(a.unmet)
	}
	a.version = version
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
