package escape

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// plainWord matches what a shell passes on unchanged, and swarmctl does not take for a flag.
var plainWord = regexp.MustCompile(`^[\w/][\w/.-]*$`)

// Argument returns text as one argument of an advised command, in double quotes unless it is a plain word.
// [Line] leaves the result unchanged, so it also works when it is pasted from a terminal.
func Argument(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	var b strings.Builder
	for text != "" {
		if rest, isOperator := strings.CutPrefix(text, "!="); isOperator { // shells leave it alone, and constraints have it
			b.WriteString("!=")
			text = rest
			continue
		}
		r, size := utf8.DecodeRuneInString(text)
		b.WriteString(inDoubleQuotes(r, text[:size]))
		text = text[size:]
	}
	return `"` + b.String() + `"`
}

// inDoubleQuotes returns how to write a character, which has the given bytes, between double quotes.
// It avoids single quotes, because messages put those around a command.
func inDoubleQuotes(r rune, bytes string) string {
	switch {
	case strings.ContainsRune("$`\"\\", r):
		return `\` + bytes
	case r == '!': // an interactive shell expands it even in double quotes, and keeps a backslash there
		return `"\!"`
	case r == '\n': // a command substitution would drop it
		return `"$'\n'"`
	case isUnsafe(r), r == utf8.RuneError:
		var octal strings.Builder
		for _, c := range []byte(bytes) {
			fmt.Fprintf(&octal, `\%03o`, c)
		}
		return `$(printf "` + octal.String() + `")`
	}
	return bytes
}

// SingleQuoted returns text as one word for a shell, always in single quotes. It suits a script that has double quotes,
// and a command that a program runs.
func SingleQuoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
