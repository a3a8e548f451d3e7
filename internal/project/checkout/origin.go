package checkout

import (
	"context"
	"path"
	"slices"
	"strings"
)

// Origin returns the path in the URL of the remote origin, such as "acme/shop", and the place of dir within that
// repository. A value that git does not tell is "".
func Origin(ctx context.Context, dir string) (repository, folder string) {
	out, err := git(ctx, dir, "rev-parse", "--show-prefix").Output()
	if err != nil {
		return "", ""
	}
	folder = path.Clean(strings.TrimSuffix(string(out), "\n"))
	// A copy of a project may lie in an unrelated repository, such as that of a home folder.
	if folder != "." && len(Ignored(ctx, dir, dir)) > 0 {
		return "", ""
	}
	url, _ := git(ctx, dir, "remote", "get-url", "origin").Output()
	return repositoryOf(strings.TrimSpace(string(url))), folder
}

// repositoryOf returns the path in a URL of git, without its credentials, host and query. It returns "" if it cannot tell
// those apart. Package net/url knows no "host:path", and takes the end of a password with a slash for the path.
func repositoryOf(url string) string {
	isRemoteHelper := strings.Contains(url, "::") && !strings.Contains(url, "[")
	if isRemoteHelper {
		return ""
	}
	scheme, rest, hasScheme := strings.Cut(url, "://")
	if !hasScheme {
		scheme, rest = "", url
	}
	beforeSlash, _, _ := strings.Cut(rest, "/")
	isLocal := scheme == "file" || !hasScheme && !strings.Contains(beforeSlash, ":")
	if isLocal { // the folders above a mirror or another checkout say nothing about the repository
		name := normalize(rest)
		return name[strings.LastIndex(name, "/")+1:]
	}
	if query := strings.IndexAny(rest, "?#"); query >= 0 {
		if strings.Contains(rest[query:], "@") {
			return ""
		}
		rest = rest[:query]
	}
	rest = rest[strings.LastIndex(rest, "@")+1:]
	rest = rest[strings.Index(rest, "]")+1:] // an IPv6 address has colons
	afterHost := ":"
	if hasScheme {
		afterHost = "/"
	}
	_, name, _ := strings.Cut(rest, afterHost)
	return normalize(name)
}

// normalize removes what differs between the URLs of one repository.
func normalize(name string) string {
	name = strings.TrimSuffix(strings.TrimRight(strings.ToLower(name), "/"), ".git")
	parts := slices.DeleteFunc(strings.Split(name, "/"), func(part string) bool {
		isOnlyInHTTPS := part == "_git" // as on Azure DevOps
		return isOnlyInHTTPS || slices.Contains([]string{"", ".", "..", "~"}, part)
	})
	return strings.Join(parts, "/")
}

// SameRepository reports whether two results of [Origin] can name the same repository. One may have a prefix that the
// other lacks, such as a home folder, or the path below which a server offers HTTPS.
func SameRepository(a, b string) bool {
	return strings.HasSuffix("/"+a, "/"+b) || strings.HasSuffix("/"+b, "/"+a)
}
