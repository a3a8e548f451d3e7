package escape

import (
	"regexp"
	"strings"
)

var (
	// plainWord matches what a shell passes on unchanged, and swarmctl does not take for a flag.
	plainWord = regexp.MustCompile(`^[\w/][\w/.-]*$`)
	// specialInQuotes matches what a shell interprets between double quotes.
	specialInQuotes = regexp.MustCompile("[$`\"\\\\]")
)

// Argument returns text as one argument of an advised command, in double quotes unless it is a plain word.
func Argument(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return `"` + specialInQuotes.ReplaceAllString(text, `\$0`) + `"`
}

// SingleQuoted returns text as one word for a shell, always in single quotes. It suits a script that has double quotes,
// and a command that a program runs.
func SingleQuoted(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
