package compose

import (
	"errors"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
)

// The part of a password that follows a dollar sign is read as a variable. Messages end up in the logs of CI jobs,
// so they name only the variables that were clearly written as such.

// digitInWord matches names such as SW0RD, but not S3_KEY or HOST2.
var digitInWord = regexp.MustCompile(`^[^_]*[0-9][A-Z][^_]*$`)

// noteReferences records which variables in text may be named in messages.
func (r *reader) noteReferences(text string) {
	for _, at := range plainVariable.FindAllStringIndex(text, -1) {
		reference := text[at[0]:at[1]]
		name := strings.Trim(reference, "${}")
		braced := strings.HasSuffix(reference, "}")
		beginsWord := at[0] == 0 || strings.ContainsAny(text[at[0]-1:at[0]], " \t\n=:/@.,\"'`")
		conventional := beginsWord && name == strings.ToUpper(name) && !digitInWord.MatchString(name)
		r.deliberate[name] = r.deliberate[name] || braced || conventional
	}
}

// mayBePassword reports whether every reference to a variable could be the end of a password.
func (r *reader) mayBePassword(name string) bool {
	deliberate, referenced := r.deliberate[name]
	return referenced && !deliberate
}

// warnOfDollarSign warns of an unset variable without naming it.
func (r *reader) warnOfDollarSign(at Position, escape string) {
	r.warnf(at, "the text after a $ is read as a variable, which is not set and expands to nothing; for a dollar sign, %s", escape)
}

// quotedInput matches the errors of the .env parser that end with a part of the file.
var quotedInput = regexp.MustCompile(`(?s)( in variable name|unterminated quoted value) .*`)

// dotEnvFault describes an error of the .env parser without the value that caused it.
func dotEnvFault(err error) string {
	if _, invalid := errors.AsType[*template.InvalidTemplateError](err); invalid {
		return "a value has a ${ that begins no valid variable; for a dollar sign, use single quotes"
	}
	return quotedInput.ReplaceAllString(rootCause(err).Error(), "$1") + "; write NAME=VALUE"
}
