package https

import (
	"slices"
	"strings"
)

// headerLineWidth bounds the length of a line of headers in the Compose file.
const headerLineWidth = 130

var (
	// trustedHeaders reach a site from the proxy, so only their other spellings are removed.
	trustedHeaders = []string{"X-Forwarded-For", "X-Forwarded-Proto"}
	// removedHeaders are those that a site may take for the word of its proxy.
	removedHeaders = []string{
		"X-Real-Ip", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Forwarded-Uri", "X-Forwarded-Method",
		"X-Forwarded-Server", "X-Forwarded-Scheme", "X-Forwarded-Protocol", "X-Forwarded-Ssl", "X-Scheme",
		"X-Forwarded-User", "X-Forwarded-Email", "X-Forwarded-Groups", "X-Forwarded-Preferred-Username",
		"X-Forwarded-Client-Cert", "X-Forwarded-Tls-Client-Cert", "X-Forwarded-Tls-Client-Cert-Info",
	}
)

// ForgeableHeaders returns the headers that the tunnel's entry point removes, in lines. Traefik's middleware takes no
// pattern, so they are listed in each spelling. Dropping every name with an underscore would break the APIs that use one.
func (Options) ForgeableHeaders() (lines [][]string) {
	for _, header := range slices.Concat(trustedHeaders, removedHeaders) {
		names := spellingsOf(header)
		if slices.Contains(trustedHeaders, header) {
			names = names[1:]
		}
		lines = slices.AppendSeq(lines, slices.Chunk(names, headerLineWidth/len(header+`: "", `)))
	}
	return lines
}

// spellingsOf returns a header's name, and then each name that has underscores in place of some of its hyphens.
func spellingsOf(header string) (names []string) {
	first, rest, found := strings.Cut(header, "-")
	if !found {
		return []string{header}
	}
	for _, end := range spellingsOf(rest) {
		names = append(names, first+"-"+end, first+"_"+end)
	}
	return names
}
