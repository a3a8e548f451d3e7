package redact

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Hidden replaces confidential text.
const Hidden = "[hidden]"

// minHiddenLen is the length from which a value is hidden wherever it appears. A shorter one,
// such as "1", would match unrelated text and is hidden only after its variable's name.
const minHiddenLen = 4

// valueSeparator splits a value into the parts that a task can print verbatim on one line.
var valueSeparator = regexp.MustCompile(`\{\{.*?\}\}|[\r\n]`)

// Values maps confidential text to the length of its prefix that stays visible. A nil set hides
// only text that looks like a credential.
type Values map[string]int

// Of returns the confidential values of task specs.
func Of(s *store.Snapshot, specs ...*api.TaskSpec) Values {
	v := Values{}
	for _, spec := range specs {
		for reference := range model.SecretsOf(spec) {
			secret, _ := s.Secrets.Get(reference.ID)
			v.add(string(secret.GetSpec().GetData()))
		}
		for name, option := range spec.GetLogDriver().GetOptions() {
			if IsCredential(name) {
				v.add(option)
			}
		}
		container := spec.GetContainer()
		process, _ := model.Process(spec) // a task that cannot be decoded never ran
		v.add(container.GetPullOptions().GetRegistryAuth())
		v.addVariables(slices.Concat(container.GetEnv(), process.GetEnv()))
		v.addArguments(slices.Concat(container.GetCommand(), container.GetArgs(), process.GetArgs()))
		v.addArguments(container.GetHealthcheck().GetTest())
	}
	return v
}

// OfService returns the confidential values that the errors of a service's tasks could contain.
func OfService(s *store.Snapshot, serviceID string) Values {
	svc, _ := s.Services.Get(serviceID)
	spec := svc.GetSpec().GetTask()
	specs := map[*api.TaskSpec]bool{spec: true, svc.GetPreviousSpec().GetTask(): true}
	for t := range s.TasksOf(serviceID) {
		specs[t.GetSpec()] = true // equal specs share one pointer
	}
	values := Of(s, slices.Collect(maps.Keys(specs))...)
	process, _ := model.Process(spec)
	image, _, _ := strings.Cut(spec.GetContainer().GetImage(), "@")
	values.Except(svc.GetSpec().GetAnnotations().GetName(), cmp.Or(image, process.GetCommand(), model.RuntimeOf(spec)))
	return values
}

// add adds a value, also in its quoted form.
func (v Values) add(value string) {
	for _, part := range valueSeparator.Split(value, -1) {
		if part = strings.TrimSpace(part); len(part) >= minHiddenLen {
			quoted := strconv.Quote(part)
			v[part], v[quoted[1:len(quoted)-1]] = 0, 0
		}
	}
}

// addVariables adds the credentials among NAME=VALUE entries. Of a URL, it adds only the password.
func (v Values) addVariables(entries []string) {
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		v.addParts(value, slices.Concat(findCredentials(value), findGroups(value, dsnPassword)))
		if !holdsCredential(name, value) {
			continue
		}
		if v.add(value); value != "" && len(value) < minHiddenLen {
			v[entry] = len(name + "=")
		}
	}
}

// addArguments adds the credentials in a command, so that they are also hidden where they stand alone.
func (v Values) addArguments(args []string) {
	for i, arg := range args {
		v.addParts(arg, findCredentials(arg)) // it may be a shell command
		switch match := optionArgument.FindStringSubmatch(arg); {
		case match == nil:
		case match[1] != "":
			v.add(strings.TrimPrefix(match[1], "="))
		case i+1 < len(args) && !strings.HasPrefix(args[i+1], "--"):
			v.add(args[i+1])
		}
	}
}

func (v Values) addParts(text string, parts []span) {
	for _, part := range parts {
		v.add(strings.Trim(text[part.start:part.end], `"'`))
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
func (v Values) Message(text string) string { return v.hide(text, findGroups(text, environmentError)) }

// span is a range of bytes.
type span struct{ start, end int }

// hide hides the confidential parts of text, and the given spans. It finds all parts before it
// hides any, because they may overlap.
func (v Values) hide(text string, spans []span) string {
	spans = slices.Concat(spans, findCredentials(text), v.find(text))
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
