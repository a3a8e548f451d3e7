package describe

import (
	"regexp"
	"strings"
)

var programName = regexp.MustCompile(`^[\w./][\w./+-]{0,99}$`)

// Program returns the program of a command line without its arguments, which may be secret. It is empty if
// the line starts with something else, such as an option or an assignment.
func Program(argv []string) string {
	if len(argv) == 0 {
		return ""
	}
	if word, _, _ := strings.Cut(argv[0], " "); programName.MatchString(word) {
		return word
	}
	return ""
}
