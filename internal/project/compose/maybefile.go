package compose

import (
	"path"
	"slices"
	"strings"
	"unicode"
)

// MayBeFile reports whether either end of a mount has a name that is usual for a file. It is more cautious than
// LooksLikeFile, because a folder that is created in the place of a file breaks the service.
func MayBeFile(source, target string) bool {
	return hasFileName(source) || hasFileName(target)
}

func hasFileName(p string) bool {
	name := strings.TrimPrefix(path.Base(p), ".")
	isWellKnown := slices.Contains(strings.Fields("htpasswd htaccess passwd authorized_keys known_hosts crontab "+
		"id_rsa id_ecdsa id_ed25519 Caddyfile Corefile Dockerfile Gemfile Makefile Procfile"), name)
	extension := strings.TrimPrefix(path.Ext(name), ".")
	isOfFolder := extension == "" || extension == "d" || extension == "git" || unicode.IsDigit(rune(extension[0]))
	return isWellKnown || !isOfFolder || LooksLikeFile(p)
}
