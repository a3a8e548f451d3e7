package command

import (
	"fmt"
	"slices"
	"strings"
)

// KeyOf returns the KEY of KEY[=VALUE].
func KeyOf(pair string) string {
	key, _, _ := strings.Cut(pair, "=")
	return key
}

func EditLabels(labels *map[string]string, add map[string]string, remove []string) {
	for key, value := range add {
		if *labels == nil {
			*labels = map[string]string{}
		}
		(*labels)[key] = value
	}
	for _, key := range remove {
		delete(*labels, key)
	}
}

// DroppedWarning returns a warning if a flag that replaces a list dropped entries from it.
// instead names the flag that would have kept them, if there is one.
func DroppedWarning(flag, instead string, before, after []string) []string {
	dropped := slices.DeleteFunc(before, func(key string) bool { return slices.Contains(after, key) })
	if len(dropped) == 0 {
		return nil
	}
	warning := fmt.Sprintf("--%s replaces the whole list and dropped %s", flag, strings.Join(dropped, ", "))
	if instead != "" {
		warning += "; use --" + instead + " to keep existing entries"
	}
	return []string{warning}
}
