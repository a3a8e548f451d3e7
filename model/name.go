package model

import (
	"strings"

	"github.com/distribution/reference"
)

const (
	maxNameLength       = 63
	maxObjectNameLength = 64
	maxFreeNameLength   = 253 // for names that may contain any character
)

// CheckName checks the name of a service or network: letters and digits, with
// '-' and '_' between them, 1 to 63 characters. what is the kind of object, for
// the error.
func CheckName(what, name string) error {
	if err := checkNameLength(what, name, maxNameLength); err != nil {
		return err
	}
	if !validName(name, "-_") {
		return Errorf(Invalid, "%s name %.80q is not valid: use only letters, digits, '-' and '_', and start and end with a letter or digit", what, name)
	}
	return nil
}

// CheckObjectName checks the name of a secret or config: as CheckName,
// with '.' allowed too, 1 to 64 characters.
func CheckObjectName(what, name string) error {
	if err := checkNameLength(what, name, maxObjectNameLength); err != nil {
		return err
	}
	if !validName(name, "-_.") {
		return Errorf(Invalid, "%s name %.80q is not valid: use only letters, digits, '-', '_' and '.', and start and end with a letter or digit", what, name)
	}
	return nil
}

func checkNameLength(what, name string, limit int) error {
	switch {
	case name == "":
		return Errorf(Invalid, "%s has no name: set annotations.name", what)
	case len(name) > limit:
		return Errorf(Invalid, "%s name %.80q is too long: %d characters, maximum %d", what, name, len(name), limit)
	}
	return nil
}

// validName reports whether name is ASCII alphanumeric, allowing the characters in inner except
// at either end.
func validName(name, inner string) bool {
	for i := range len(name) {
		c := name[i]
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' {
			continue
		}
		if i == 0 || i == len(name)-1 || strings.IndexByte(inner, c) < 0 {
			return false
		}
	}
	return name != ""
}

// validPluginName reports whether name is a plain name or a Docker plugin reference.
func validPluginName(name string) bool {
	return len(name) <= maxImageLength && (validName(name, "-_.") || reference.ReferenceRegexp.MatchString(name))
}

// Variable converts name for use in an environment variable name.
func Variable(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z':
			return r - 'a' + 'A'
		case 'A' <= r && r <= 'Z', '0' <= r && r <= '9', r == '_':
			return r
		}
		return '_'
	}, name)
}
