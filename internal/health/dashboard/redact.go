package dashboard

import (
	"sync"

	"skep/internal/access/redact"
	"skep/store"
)

// redactor removes confidential values from free text. The zero value hides only text that looks
// like a credential.
type redactor struct{ values func() redact.Values }

// redactorOf returns a redactor that also hides the confidential values of services,
// their previous specs and their tasks. It reads them on first use.
func redactorOf(s *store.Snapshot, serviceIDs ...string) redactor {
	return redactorFrom(redact.NewFinder(s), serviceIDs...)
}

func redactorFrom(finder *redact.Finder, serviceIDs ...string) redactor {
	return redactor{sync.OnceValue(func() redact.Values {
		values := redact.Values{}
		for _, id := range serviceIDs {
			values.Merge(finder.Service(id))
		}
		return values
	})}
}

// valuesIn returns the values to search text for.
func (r redactor) valuesIn(text string) redact.Values {
	if r.values == nil || text == "" {
		return nil
	}
	return r.values()
}

func (r redactor) redact(text string) string { return r.valuesIn(text).Text(text) }

// message prepares an error or an explanation for display.
func (r redactor) message(text string) string {
	return clip(r.valuesIn(text).Message(text), maxMessageLen)
}

// redactors caches the redactors of one snapshot by service ID.
type redactors struct {
	finder    *redact.Finder
	byService map[string]redactor
}

func newRedactors(s *store.Snapshot) redactors {
	return redactors{redact.NewFinder(s), map[string]redactor{}}
}

func (r redactors) of(serviceID string) redactor {
	if _, ok := r.byService[serviceID]; !ok {
		r.byService[serviceID] = redactorFrom(r.finder, serviceID)
	}
	return r.byService[serviceID]
}
