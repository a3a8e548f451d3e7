package coverage

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/internal/sys/timespan"
	"skep/model"
	"skep/store"
)

// defaultPause is how long writers are paused at most, unless a label says otherwise.
const defaultPause = 30 * time.Second

// Policy is how an item is saved.
type Policy struct {
	// Off means that a label exempts it, and Excluded that the label names it.
	Off, Excluded bool
	// Pauses means that its writers are paused if it changes. MaxPause is the limit that a label sets for that, or 0.
	Pauses   bool
	MaxPause time.Duration
	// CoveredBy is the output that is saved instead, or nil.
	CoveredBy *Item
	// stack is the one whose labels have decided.
	stack string
}

// Exempt says why the item is not saved although it could be, or "".
func (p Policy) Exempt() string {
	switch {
	case p.Excluded:
		return state.BackupExcludeLabel + " lists it"
	case p.Off:
		return state.BackupLabel + " is " + state.BackupOff
	case p.CoveredBy != nil:
		return "covered by " + p.CoveredBy.Name
	}
	return ""
}

// PauseLimit returns how long the writers of items that are saved together may be paused. 0 means not at all. Within a
// stack the shortest limit applies, but no stack shortens the time that the data of another one gets.
func PauseLimit(items []*Item) time.Duration {
	limits := map[string]time.Duration{}
	for _, i := range items {
		if !i.Pauses {
			return 0
		}
		limits[i.stack] = shorter(limits[i.stack], i.MaxPause)
	}
	var longest time.Duration
	for _, limit := range limits {
		longest = max(longest, cmp.Or(limit, defaultPause))
	}
	return longest
}

// shorter returns the shorter of two limits, where 0 means that none is set.
func shorter(a, b time.Duration) time.Duration { return min(cmp.Or(a, b), cmp.Or(b, a)) }

func applyPolicies(s *store.Snapshot, items []*Item) {
	for _, i := range items {
		i.Policy = policyOf(s, i)
	}
	markCovered(s, items)
}

// usersOf returns the services of an item that still exist.
func usersOf(s *store.Snapshot, i *Item) []*api.Service {
	var users []*api.Service
	for _, name := range i.Services {
		if svc, exists := s.Services.Named(name); exists {
			users = append(users, svc)
		}
	}
	return users
}

// policyOf lets the stack that a volume is named after decide. Other data is saved as the most careful of its stacks
// would save it. A job has a say only if nothing else uses the data.
func policyOf(s *store.Snapshot, i *Item) Policy {
	users := usersOf(s, i)
	isJob := func(svc *api.Service) bool { return model.Job(svc.GetSpec()) }
	if others := slices.DeleteFunc(slices.Clone(users), isJob); len(others) > 0 {
		users = others
	}
	if len(users) == 0 {
		return Policy{Pauses: true}
	}
	byStack := map[string][]*api.Service{}
	chosen := Policy{Off: true}
	for _, svc := range users {
		if !slices.Contains(i.keptBy, store.NameOf(svc)) {
			chosen.Excluded = true
			continue
		}
		stack := labelsOf(svc)[model.StackLabel]
		byStack[stack] = append(byStack[stack], svc)
	}
	// Of the stacks shop and shop_test, the volume shop_test_data is the latter's.
	for _, stack := range slices.Backward(slices.Sorted(maps.Keys(byStack))) {
		p := policyAmong(byStack[stack])
		p.stack = stack
		switch {
		case p.Off: // one service cannot take the backups from another
		case stack != "" && strings.HasPrefix(i.Name, stack+"_"):
			return p
		case chosen.Off || p.longestPause() > chosen.longestPause():
			chosen = p
		}
	}
	return chosen
}

func (p Policy) longestPause() time.Duration {
	if !p.Pauses {
		return 0
	}
	return cmp.Or(p.MaxPause, defaultPause)
}

// policyAmong lets the services with a label decide, and among those the one that is most careful.
func policyAmong(users []*api.Service) Policy {
	var modes []string
	var limit time.Duration
	for _, svc := range users {
		modes = append(modes, labelsOf(svc)[state.BackupLabel])
		if d, err := timespan.Parse(labelsOf(svc)[state.BackupPauseLabel]); err == nil && d > 0 {
			limit = shorter(limit, min(d, state.MaxBackupPause))
		}
	}
	switch {
	case slices.Contains(modes, state.BackupPause):
	case slices.Contains(modes, state.BackupLive):
		return Policy{}
	case !slices.ContainsFunc(modes, func(mode string) bool { return mode != state.BackupOff }):
		return Policy{Off: true}
	}
	return Policy{Pauses: true, MaxPause: limit}
}
