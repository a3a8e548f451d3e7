package dashboard

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"skep/api"
	"skep/internal/uitoken"
	"skep/model"
	"skep/store"
)

const (
	hidden = "[hidden]"
	// minHiddenLen is the length from which a value is hidden wherever it appears. A shorter one,
	// such as "1", would match unrelated text and is hidden only after its variable's name.
	minHiddenLen = 4
)

var (
	// valueSeparator splits a value into the parts that a task can print verbatim on one line.
	valueSeparator = regexp.MustCompile(`\{\{.*?\}\}|[\r\n]`)
	// credential matches the swarm's tokens and keys, and the password in a URL. Its groups are hidden.
	credential = regexp.MustCompile(`((?:SWMTKN-\d-|SWMKEY-\d-|` + uitoken.Prefix + `)[\w+/=-]+)|://[^\s/:@]*:([^\s/]+)@`)
	// environmentError matches errors of the template package and of container runtimes, which quote
	// excerpts of a value that no search for the whole value would find. Its groups are hidden.
	environmentError = regexp.MustCompile(`(?is)environment variable(?:: (.+)|(?: [^\s:"]+)?:? ((?:expand |").*))`)
	credentialName   = regexp.MustCompile(`(?i)passw|secret|token|credential|authorization|auth\.users|api[-_.]?key`)
)

// redactor removes confidential values from free text. The zero value hides only text that looks
// like a credential.
type redactor struct{ values func() valueSet }

// redactorOf returns a redactor that also hides the environment values and secrets of a service,
// its previous spec and its tasks. It reads them on first use.
func redactorOf(s *store.Snapshot, serviceID string) redactor {
	return redactor{sync.OnceValue(func() valueSet {
		svc, _ := s.Services.Get(serviceID)
		specs := map[*api.TaskSpec]bool{svc.GetSpec().GetTask(): true, svc.GetPreviousSpec().GetTask(): true}
		for t := range s.TasksOf(serviceID) {
			specs[t.GetSpec()] = true // equal specs share one pointer
		}
		values := valueSet{}
		for spec := range specs {
			values.addSpec(s, spec)
		}
		// Hiding a word that the page shows anyway would only reveal that it is confidential.
		public := serviceName(svc) + "\n" + workload(svc.GetSpec().GetTask()) + "\ntrue\nfalse"
		maps.DeleteFunc(values, func(value string, _ int) bool { return strings.Contains(public, value) })
		return values
	})}
}

// valueSet maps confidential text to the length of its prefix that stays visible.
type valueSet map[string]int

func (v valueSet) addSpec(s *store.Snapshot, spec *api.TaskSpec) {
	process, _ := model.Process(spec) // a task that cannot be decoded never ran
	for _, entry := range slices.Concat(spec.GetContainer().GetEnv(), process.GetEnv()) {
		name, value, _ := strings.Cut(entry, "=")
		if v.add(value); value != "" && len(value) < minHiddenLen {
			v[entry] = len(name + "=")
		}
	}
	for reference := range model.SecretsOf(spec) {
		secret, _ := s.Secrets.Get(reference.ID)
		v.add(string(secret.GetSpec().GetData()))
	}
	for name, option := range spec.GetLogDriver().GetOptions() {
		if credentialName.MatchString(name) {
			v.add(option)
		}
	}
	v.add(spec.GetContainer().GetPullOptions().GetRegistryAuth())
}

func (v valueSet) add(value string) {
	for _, part := range valueSeparator.Split(value, -1) {
		if part = strings.TrimSpace(part); len(part) >= minHiddenLen {
			quoted := strconv.Quote(part)
			v[part], v[quoted[1:len(quoted)-1]] = 0, 0
		}
	}
}

// span is a range of bytes.
type span struct{ start, end int }

// find returns the confidential parts of text.
func (v valueSet) find(text string) []span {
	var spans []span
	for value, visible := range v {
		for from := 0; ; {
			i := strings.Index(text[from:], value)
			if i < 0 {
				break
			}
			spans = append(spans, span{from + i + visible, from + i + len(value)})
			from += i + len(value)
		}
	}
	return spans
}

// findGroups returns the parts of text that the groups of pattern match.
func findGroups(pattern *regexp.Regexp, text string) []span {
	var spans []span
	for _, match := range pattern.FindAllStringSubmatchIndex(text, -1) {
		for group := range slices.Chunk(match[2:], 2) {
			if group[0] >= 0 {
				spans = append(spans, span{group[0], group[1]})
			}
		}
	}
	return spans
}

// redact hides the confidential parts of text, and the given spans. It finds all parts before it
// hides any, because they may overlap. For the same reason, text must be clipped only afterwards.
func (r redactor) redact(text string, spans ...span) string {
	spans = append(spans, findGroups(credential, text)...)
	if r.values != nil && text != "" {
		spans = append(spans, r.values().find(text)...)
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	var out strings.Builder
	done := 0
	for i, s := range spans {
		if i == 0 || s.start > done {
			out.WriteString(text[done:s.start] + hidden)
		}
		done = max(done, s.end)
	}
	return out.String() + text[done:]
}

// message prepares an error or an explanation for display.
func (r redactor) message(text string) string {
	return clip(r.redact(text, findGroups(environmentError, text)...), maxMessageLen)
}

type label struct{ Key, Value string }

type labelList struct {
	Items []label
	More  int
}

// labels prepares labels for display, sorted by key.
func (r redactor) labels(labels map[string]string) labelList {
	var all []label
	for key, value := range labels {
		all = append(all, label{key, value})
	}
	slices.SortFunc(all, func(a, b label) int { return strings.Compare(a.Key, b.Key) })
	shown, more := head(all, maxLabels)
	for i, l := range shown {
		if credentialName.MatchString(l.Key) {
			l.Value = hidden
		}
		shown[i] = label{clip(r.redact(l.Key), maxNameLen), clip(r.redact(l.Value), maxLabelLen)}
	}
	return labelList{shown, more}
}

// redactors caches the redactors of one snapshot by service ID.
type redactors struct {
	snapshot  *store.Snapshot
	byService map[string]redactor
}

func newRedactors(s *store.Snapshot) redactors { return redactors{s, map[string]redactor{}} }

func (r redactors) of(serviceID string) redactor {
	if _, ok := r.byService[serviceID]; !ok {
		r.byService[serviceID] = redactorOf(r.snapshot, serviceID)
	}
	return r.byService[serviceID]
}
