package command

import (
	"fmt"
	"slices"
	"strings"
)

// OrNew returns *p, allocating it first if it is nil.
func OrNew[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

// EditLabels sets the labels in add, and then deletes the keys in remove. It allocates the map if necessary.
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
