package redact

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"skep/internal/dashboard/uitoken"
	"skep/internal/state"
)

const (
	// optionName matches a command-line option that takes a credential, such as --api-token.
	optionName = `--?[\w.-]*(?i:passw(?:or)?d|pass(?:phrase)?|secret|token|credentials?|masterauth|` +
		`(?:api|access|secret|master|encryption)[-_.]?key)`
	// quotedValue matches a value in quotes, which may be escaped because a plan quoted the whole command.
	quotedValue = `\\"(?:[^\\]|\\[^"])*\\"|"(?:[^"\\]|\\.)*"|'[^']*'`
	// wordRest matches up to the end of a word, or of an element in a plan's list.
	wordRest = `(?:[^\s,"\]]|[,\]]+[^\s,"\]])*`
)

// In these patterns, the groups are the confidential parts.
var (
	swarmKey = regexp.MustCompile(`((?:SWMTKN-\d-|SWMKEY-\d-|` + uitoken.Prefix + `)[\w+/=-]+)`)
	// urlPassword allows a slash in the password, unless it follows what may be a port.
	urlPassword = regexp.MustCompile(`://[^\s/:@]*:([^\s/]+|\d*[^\s/\d][^\s@]*)@`)
	// dsnPassword matches a value such as user:password@tcp(host)/database.
	dsnPassword = regexp.MustCompile(`^[\w.-]+:([^\s/]+)@`)
	assignment  = regexp.MustCompile(`(?i:passw(?:or)?d|secret|token|api[-_.]?key)=([^\s,"\]}]+)`)
	// option matches "--password=X", "--password X" and the list elements "--password, X". Another
	// option is not a value.
	option = regexp.MustCompile(`(?:^|[\s"'\[])` + optionName +
		`(?:=(` + quotedValue + `|[^\s,"\]]` + wordRest + `)|,? +(` + quotedValue + `|[^\s,"\]-]` + wordRest + `))`)
	// environmentError matches errors of the template package and of container runtimes, which quote
	// excerpts of a value that no search for the whole value would find.
	environmentError = regexp.MustCompile(`(?is)` + state.VariablePhrase + `(?:: (.+)|(?: [^\s:"]+)?:? ((?:expand |").*))`)
)

var (
	credentialName = regexp.MustCompile(`(?i)passw|passphrase|secret|token|credential|authorization|auth\.users|` +
		`(?:api|access|private)[-_.]?key|(?:^|_)(?:pass|pwd|pw)(?:_|\d|$)|(?:^|_)(?:keys?|salt|auth|cookie)[_\d]*$`)
	// optionArgument matches an argument that is one option. Its group is "=VALUE", if there is one.
	optionArgument = regexp.MustCompile(`(?s)^` + optionName + `(=.*)?$`)
	// keyOrHash matches a PEM private key, and a password hash such as $2y$10$….
	keyOrHash = regexp.MustCompile(`PRIVATE KEY-----|\$(?:1|2[aby]?|5|6|y|apr1|argon2\w*)\$|\{SHA\}`)
	// longWord matches what may be a generated token: a UUID, or 16 characters without a separator.
	longWord = regexp.MustCompile(`[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:alnum:]+]{16,}`)
)

// IsCredential reports whether the name of a variable, label or option suggests a credential.
func IsCredential(name string) bool { return credentialName.MatchString(name) }

// holdsCredential reports whether the name or the form of a variable suggests a credential.
func holdsCredential(name, value string) bool {
	namesFile := strings.HasSuffix(name, "_FILE") && strings.HasPrefix(value, "/")
	if namesFile {
		return false
	}
	return IsCredential(name) || keyOrHash.MatchString(value) ||
		slices.ContainsFunc(longWord.FindAllString(value, -1), looksGenerated)
}

func looksGenerated(word string) bool {
	return strings.ContainsFunc(word, unicode.IsLetter) && strings.ContainsFunc(word, unicode.IsDigit)
}

// findCredentials returns the parts of text that their surroundings mark as credentials.
func findCredentials(text string) []span {
	return findGroups(text, swarmKey, urlPassword, assignment, option)
}

// findGroups returns the parts of text that the groups of the patterns match.
func findGroups(text string, patterns ...*regexp.Regexp) []span {
	var spans []span
	for _, pattern := range patterns {
		for _, match := range pattern.FindAllStringSubmatchIndex(text, -1) {
			for group := range slices.Chunk(match[2:], 2) {
				if group[0] >= 0 {
					spans = append(spans, span{group[0], group[1]})
				}
			}
		}
	}
	return spans
}
