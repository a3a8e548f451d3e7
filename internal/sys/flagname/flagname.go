package flagname

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/spf13/pflag"
)

// MaxEditDistance limits how far a suggestion may be from what the user typed.
const MaxEditDistance = 2

// aliasAnnotation is the flag annotation that lists a flag's other names.
const aliasAnnotation = "aliases"

// AddAliases makes set accept other names for its flags. The map is keyed by alias.
func AddAliases(set *pflag.FlagSet, aliases map[string]string) {
	for _, alias := range slices.Sorted(maps.Keys(aliases)) {
		flag := set.Lookup(aliases[alias])
		flag.Usage += " (alias --" + alias + ")"
		flag.Annotations = map[string][]string{aliasAnnotation: append(flag.Annotations[aliasAnnotation], alias)}
	}
	next := set.GetNormalizeFunc()
	set.SetNormalizeFunc(func(set *pflag.FlagSet, name string) pflag.NormalizedName {
		return next(set, cmp.Or(aliases[name], name))
	})
}

// Suggest adds the nearest flag of set to an error about an unknown long flag. It returns other
// errors unchanged.
func Suggest(set *pflag.FlagSet, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && unknown.GetSpecifiedShortnames() == "" {
		if nearest := nearestFlag(set, unknown.GetSpecifiedName()); nearest != "" {
			return fmt.Errorf("%w: did you mean --%s?", err, nearest)
		}
	}
	return err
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
			similar := distance <= MaxEditDistance && distance < len(typed) || strings.HasPrefix(name, typed) || strings.HasPrefix(typed, name)
			if similar && distance < shortest {
				nearest, shortest = name, distance
			}
		}
	})
	return nearest
}
