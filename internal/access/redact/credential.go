package redact

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"skep/internal/access/uitoken"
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
	// optionValue matches the value of an option that is not another option.
	optionValue = `(` + quotedValue + `|[^\s,"\]-]` + wordRest + `)`
	// wordStart matches what precedes an argument, and sameCommand the arguments before it.
	wordStart, sameCommand = `(?:^|[\s"'\[])`, `,? (?:[^|;&\n]*? )??`
	// keyName matches the end of a key that takes a credential.
	keyName = `(?i:passw(?:or)?d2?|passphrase|secret|token|(?:api|access|secret|private)[-_.]?key|` +
		`(?:\b|_)(?:pass2?|pwd|pw))`
)

// In these patterns, the groups are the confidential parts.
var (
	swarmKey = regexp.MustCompile(`((?:SWMTKN-\d-|SWMKEY-\d-|` + uitoken.Prefix + `)[\w+/=-]+)`)
	// urlPassword allows a slash in the password, unless it follows what may be a port.
	urlPassword = regexp.MustCompile(`://[^\s/:@]*:([^\s/]+|\d*[^\s/\d][^\s@]*)@`)
	// dsnPassword matches a value such as user:password@tcp(host)/database.
	dsnPassword = regexp.MustCompile(`^[\w.-]+:([^\s/]+)@`)
	// assignment matches password=X, also among mount options, which double a comma in a value.
	assignment = regexp.MustCompile(keyName + `=(` + quotedValue + `|(?:[^\s,"\]}]|,,)+)`)
	// mountOption matches the same in a list of mount options, where only a comma ends a value.
	mountOption = regexp.MustCompile(keyName + `=((?:[^,]|,,)+)`)
	// member matches "password": "X" in JSON.
	member = regexp.MustCompile(keyName + `\\?": *(` + quotedValue + `)`)
	// header matches the credential in an HTTP header. Errors use the word "authorization:" too.
	header = regexp.MustCompile(`(?:(?i:authorization\\?"?[:=] *\\?"?(?:bearer|basic|token) +)|\bBearer +|Authorization: *|` +
		`(?i:\b(?:x-[\w-]*(?:key|token|secret|auth)|private-token|api-?key): *))([^\s,"'\\\]]+)`)
	// option matches "--password=X", "--password X" and the list elements "--password, X".
	option = regexp.MustCompile(wordStart + optionName +
		`(?:=(` + quotedValue + `|[^\s,"\]]` + wordRest + `)|,? +` + optionValue + `)`)
	// userOption matches "-u name:X" and "--user=name:X", but neither a numeric ID nor a URL.
	userOption = regexp.MustCompile(wordStart + `(?:-[fiksLSv]*[uU](?:,? +)?|--(?:proxy-)?(?:user|auth)(?:=|,? +))` +
		`(?:'[^':]*:([^']+)'|\\?"[^":]*:((?:[^"\\]|\\[^"])+)\\?"|(?:[^\s\d:"'-][^\s:"']*)?:([^\s,"\]/]` + wordRest + `))`)
	// shortOption matches the one-letter password options of common clients.
	shortOption = regexp.MustCompile(`\b(?:(?:mysql|mariadb)[\w-]*` + sameCommand + `"?-p|` +
		`(?:redis|valkey|keydb)-cli` + sameCommand + `-a,? +|(?:mongo\w*|sshpass)` + sameCommand + `-p,? +|` +
		`(?:sqlcmd|mosquitto_[ps]ub)` + sameCommand + `-P,? +)` + optionValue)
	// environmentError matches errors of the template package and of container runtimes, which quote
	// excerpts of a value that no search for the whole value would find.
	environmentError = regexp.MustCompile(`(?is)` + state.VariablePhrase + `(?:: (.+)|(?: [^\s:"]+)?:? ((?:expand |").*))`)
)

var (
	credentialName = regexp.MustCompile(`(?i)passw|passphrase|secret|token|credential|authorization|auth\.users|` +
		`(?:api|access|private)[-_.]?key|(?:^|[-_.])(?:pass|pwd|pw)(?:_|\d|$)|` +
		`(?:(?:^|[-_.])keys?|(?:^|_)(?:salt|auth|cookie))[_\d]*$`)
	// settingName matches the names of variables that say where or how a program runs.
	settingName = regexp.MustCompile(`(?i)(?:host|addr|address|server|domain|port|url|uri|dsn|endpoint|user|name|db|` +
		`database|env|environment|mode|level|region|zone|tz|lang|locale|version)s?[_\d]*$`)
	// settingValue matches a path, a number or a numeric address.
	settingValue  = regexp.MustCompile(`^(?:/\S*|[\d.:]+)$`)
	shellVariable = regexp.MustCompile(`^\$(?:[A-Z_]+|\{\w+\}|\(cat)$`)
	// optionArgument matches an argument that is one option. Its group is "=VALUE", if there is one.
	optionArgument = regexp.MustCompile(`(?s)^` + optionName + `(=.*)?$`)
	// keyOrHash matches a PEM private key, and a password hash such as $2y$10$….
	keyOrHash = regexp.MustCompile(`PRIVATE KEY-----|\$(?:1|2[aby]?|5|6|y|apr1|argon2\w*)\$|\{SHA\}`)
	// longWord matches what may be a generated token: a UUID, or 16 characters without a separator.
	longWord = regexp.MustCompile(`[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:alnum:]+]{16,}`)
)

// IsCredential reports whether the name of a variable, label or option suggests a credential.
func IsCredential(name string) bool { return credentialName.MatchString(name) }

// looksLikeCredential reports whether the name or the form of a variable suggests a credential.
func looksLikeCredential(name, value string) bool {
	namesFile := strings.HasSuffix(name, "_FILE") && strings.HasPrefix(value, "/")
	if namesFile {
		return false
	}
	return IsCredential(name) || keyOrHash.MatchString(value) ||
		slices.ContainsFunc(longWord.FindAllString(value, -1), looksGenerated)
}

func isSetting(name, value string) bool {
	return settingName.MatchString(name) || settingValue.MatchString(value)
}

func looksGenerated(word string) bool {
	return strings.ContainsFunc(word, unicode.IsLetter) && strings.ContainsFunc(word, unicode.IsDigit)
}

// findCredentials returns the parts of text that their surroundings mark as credentials.
func findCredentials(text string) []span {
	if !strings.ContainsAny(text, "=: ") { // most fields hold one word
		return findGroups(text, swarmKey)
	}
	return findGroups(text, swarmKey, urlPassword, assignment, member, header, option, userOption, shortOption)
}

// findInArguments returns the credentials in each argument of a command.
func findInArguments(args []string) [][]span {
	parts := make([][]span, len(args))
	inLine, start := findCredentials(strings.Join(args, " ")), 0
	for i, arg := range args {
		for _, s := range inLine {
			if start <= s.start && s.start < start+len(arg) {
				parts[i] = append(parts[i], span{s.start - start, min(s.end-start, len(arg))})
			}
		}
		start += len(arg + " ")
		// A value that has an argument to itself may contain spaces and quotes.
		if from := valueStart(args, i); from >= 0 && from < len(arg) {
			parts[i] = []span{{from, len(arg)}}
		}
	}
	return parts
}

// valueStart returns where the credential of an option begins in args[i], or -1.
func valueStart(args []string, i int) int {
	if match := optionArgument.FindStringSubmatchIndex(args[i]); match != nil && match[2] >= 0 {
		return match[2] + len("=")
	}
	if i == 0 || strings.HasPrefix(args[i], "--") {
		return -1
	}
	if match := optionArgument.FindStringSubmatch(args[i-1]); match != nil && match[1] == "" {
		return 0
	}
	line := args[i-1] + " " + args[i]
	for _, s := range findGroups(line, userOption) {
		if from := s.start - len(args[i-1]+" "); from > 0 && !strings.Contains(args[i][:from], " ") {
			return from
		}
	}
	return -1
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
