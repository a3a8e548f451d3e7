package cli

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/spf13/pflag"
)

// aliasAnnotation is the flag annotation that lists a flag's other names.
const aliasAnnotation = "aliases"

// addAliases makes set accept other names for its flags. The map is keyed by alias.
func addAliases(set *pflag.FlagSet, aliases map[string]string) {
	for _, alias := range sortedKeys(aliases) {
		flag := set.Lookup(aliases[alias])
		flag.Usage += " (alias --" + alias + ")"
		flag.Annotations = map[string][]string{aliasAnnotation: append(flag.Annotations[aliasAnnotation], alias)}
	}
	next := set.GetNormalizeFunc()
	set.SetNormalizeFunc(func(set *pflag.FlagSet, name string) pflag.NormalizedName {
		return next(set, cmp.Or(aliases[name], name))
	})
}

// nearestFlag returns the flag or alias that the user most likely meant, or "" if none is close.
func nearestFlag(set *pflag.FlagSet, typed string) string {
	words := func(name string) []string { return slices.Sorted(strings.SplitSeq(name, "-")) }
	nearest, shortest := "", math.MaxInt
	set.VisitAll(func(flag *pflag.Flag) {
		if flag.Hidden {
			return
		}
		for _, name := range append([]string{flag.Name}, flag.Annotations[aliasAnnotation]...) {
			distance := levenshtein.ComputeDistance(typed, name)
			if slices.Equal(words(typed), words(name)) { // --add-env for --env-add
				distance = 0
			}
			similar := distance <= maxEditDistance && distance < len(typed) || strings.HasPrefix(name, typed) || strings.HasPrefix(typed, name)
			if similar && distance < shortest {
				nearest, shortest = name, distance
			}
		}
	})
	return nearest
}
