package remark

import (
	"cmp"
	"slices"
	"strings"
)

// rewording replaces the fixed words between two values in a message.
type rewording struct{ first, now string }

// rewordings lists the changes to the warnings and notes that swarmctl shows only once. Deploys have stored
// hashes of the first words, so those remain the identity of such a message.
func rewordings() []rewording { return nil }

// Identity returns what a deploy remembers of a warning or a note: the message in its first wording. It is the same
// for the message of an earlier leader.
func Identity(message string) string { return inFirstWording(message, rewordings()) }

func inFirstWording(message string, changes []rewording) string {
	all := slices.Clone(changes)
	for _, change := range changes { // the first words may contain the new ones
		all = append(all, rewording{first: change.first, now: change.first})
	}
	slices.SortStableFunc(all, func(a, b rewording) int { return cmp.Compare(len(b.now), len(a.now)) })
	var pairs []string
	for _, change := range all {
		pairs = append(pairs, change.now, change.first)
	}
	return strings.NewReplacer(pairs...).Replace(message)
}
