package hostsetup

import (
	"slices"
	"strings"

	"skep/internal/sys/escape"
)

// environment overrides what ssh and the login scripts have set. The host may lack the caller's locale.
const environment = `umask 022; export LC_ALL=C.UTF-8 PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"` + "\n"

// forPrintf encodes, for printf's %b, the characters that sh, csh or fish treat specially between single quotes.
var forPrintf = strings.NewReplacer("\n", `\0012`, "!", `\0041`, "'", `\0047`, `\`, `\0134`)

// Shell returns the command with which a login shell runs a script as root.
func Shell(script string, args ...string) string {
	words := slices.Concat([]string{"sh", "-c", asRoot, "sh", "sh", "-ec", environment + script, "sh"}, args)
	for i, word := range words {
		words[i] = escape.SingleQuoted(word)
	}
	return `/bin/sh -c 'eval "$(printf %b "$1")"' sh '` + forPrintf.Replace("exec "+strings.Join(words, " ")) + "'"
}
