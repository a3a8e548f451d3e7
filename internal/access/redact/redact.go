package redact

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"skep/internal/state"
)

// Hidden replaces confidential text.
const Hidden = "[hidden]"

// Text hides the values and other credentials in text. Clip text only afterwards, or the start of
// a value could remain.
func (v Values) Text(text string) string { return v.hide(text, nil) }

// Message is like Text, and also hides the excerpts of environment values that an error may quote, and the messages
// of a backup command.
func (v Values) Message(text string) string {
	text = state.WithoutCommandMessages(text)
	return v.hide(text, findGroups(text, environmentError))
}

// Arguments is like Text for a command, in which one argument can mark the next as a credential.
func (v Values) Arguments(args []string) []string {
	hidden := make([]string, len(args))
	for i, parts := range findInArguments(args) {
		hidden[i] = v.hide(args[i], parts)
	}
	return hidden
}

// Named is like Text for the value of a label or option, whose name can mark it as a credential.
func (v Values) Named(name, value string) string {
	if IsCredential(name) {
		return Hidden
	}
	var args []string
	if json.Unmarshal([]byte(value), &args) != nil {
		return v.Text(value)
	}
	// An array is a command, as in the label of a backup. Its quotes and escapes would keep a credential from being found.
	hidden := v.Arguments(args)
	if slices.Equal(hidden, args) {
		return v.Text(value)
	}
	encoded, _ := json.Marshal(hidden) // strings cannot fail
	return string(encoded)
}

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
	for value, t := range v {
		for from := 0; ; {
			i := strings.Index(text[from:], value)
			if i < 0 {
				break
			}
			spans = append(spans, span{from + i + t.visible, from + i + len(value)})
			from += i + len(value)
		}
	}
	return spans
}
