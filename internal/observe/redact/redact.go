package redact

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/dashboard/uitoken"
	"skep/model"
	"skep/store"
)

// Hidden replaces confidential text.
const Hidden = "[hidden]"

// minHiddenLen is the length from which a value is hidden wherever it appears. A shorter one,
// such as "1", would match unrelated text and is hidden only after its variable's name.
const minHiddenLen = 4

var (
	// valueSeparator splits a value into the parts that a task can print verbatim on one line.
	valueSeparator = regexp.MustCompile(`\{\{.*?\}\}|[\r\n]`)
	// credential matches the swarm's tokens and keys, and the password in a URL or in options. Its
	// groups are hidden.
	credential = regexp.MustCompile(`((?:SWMTKN-\d-|SWMKEY-\d-|` + uitoken.Prefix + `)[\w+/=-]+)|://[^\s/:@]*:([^\s/]+)@|(?i:password)=([^\s,"\]}]+)`)
	// environmentError matches errors of the template package and of container runtimes, which quote
	// excerpts of a value that no search for the whole value would find. Its groups are hidden.
	environmentError = regexp.MustCompile(`(?is)environment variable(?:: (.+)|(?: [^\s:"]+)?:? ((?:expand |").*))`)
	credentialName   = regexp.MustCompile(`(?i)passw|secret|token|credential|authorization|auth\.users|api[-_.]?key|(?:^|_)(?:pass|pwd|key)$`)
)

// IsCredential reports whether the name of a variable, label or option suggests a credential.
func IsCredential(name string) bool { return credentialName.MatchString(name) }

// Values maps confidential text to the length of its prefix that stays visible. A nil set hides
// only text that looks like a credential.
type Values map[string]int

// Add adds a value, also in its quoted form.
func (v Values) Add(value string) {
	for _, part := range valueSeparator.Split(value, -1) {
		if part = strings.TrimSpace(part); len(part) >= minHiddenLen {
			quoted := strconv.Quote(part)
			v[part], v[quoted[1:len(quoted)-1]] = 0, 0
		}
	}
}

// AddVariables adds the values of the selected environment variables of a task.
func (v Values) AddVariables(spec *api.TaskSpec, selected func(name string) bool) {
	process, _ := model.Process(spec) // a task that cannot be decoded never ran
	for _, entry := range slices.Concat(spec.GetContainer().GetEnv(), process.GetEnv()) {
		name, value, _ := strings.Cut(entry, "=")
		if !selected(name) {
			continue
		}
		if v.Add(value); value != "" && len(value) < minHiddenLen {
			v[entry] = len(name + "=")
		}
	}
}

// AddSecrets adds the content of a task's secrets.
func (v Values) AddSecrets(s *store.Snapshot, spec *api.TaskSpec) {
	for reference := range model.SecretsOf(spec) {
		secret, _ := s.Secrets.Get(reference.ID)
		v.Add(string(secret.GetSpec().GetData()))
	}
}

// Except removes booleans and the values that are part of a text that is shown anyway. Hiding
// those would only reveal that they are confidential.
func (v Values) Except(shown ...string) {
	public := strings.Join(shown, "\n") + "\ntrue\nfalse"
	maps.DeleteFunc(v, func(value string, _ int) bool { return strings.Contains(public, value) })
}

// Text hides the values and other credentials in text. Clip text only afterwards, or the start of
// a value could remain.
func (v Values) Text(text string) string { return v.hide(text, nil) }

// Message is like Text, and also hides the excerpts of environment values that an error may quote.
func (v Values) Message(text string) string { return v.hide(text, findGroups(environmentError, text)) }

// span is a range of bytes.
type span struct{ start, end int }

// hide hides the confidential parts of text, and the given spans. It finds all parts before it
// hides any, because they may overlap.
func (v Values) hide(text string, spans []span) string {
	spans = slices.Concat(spans, findGroups(credential, text), v.find(text))
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	var out strings.Builder
	done := 0
	for i, s := range spans {
		if i == 0 || s.start > done {
			out.WriteString(text[done:s.start] + Hidden)
		}
		done = max(done, s.end)
	}
	return out.String() + text[done:]
}

// find returns the occurrences of the values in text.
func (v Values) find(text string) []span {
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
