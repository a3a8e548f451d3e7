package model

import "strings"

// SamePlugin reports whether two names refer to the same plugin. The tag defaults to "latest".
func SamePlugin(a, b string) bool {
	return strings.TrimSuffix(a, ":latest") == strings.TrimSuffix(b, ":latest")
}
