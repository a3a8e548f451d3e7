package output

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/service/describe"
)

// TimeLeft formats the time until t: "89 days left".
func TimeLeft(now time.Time, t *timestamppb.Timestamp) string {
	switch {
	case t == nil:
		return ""
	case !t.AsTime().After(now):
		return "expired"
	}
	return strings.TrimSuffix(Age(t.AsTime(), timestamppb.New(now)), " ago") + " left"
}

func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// TimeInZone formats t in the time zone of a schedule.
func TimeInZone(t *timestamppb.Timestamp, j *skep.JobSchedule) string {
	if t == nil {
		return ""
	}
	zone, _ := time.LoadLocation(j.GetTimezone())
	return t.AsTime().In(cmp.Or(zone, time.UTC)).Format("2006-01-02 15:04 MST")
}

// Plural formats a count: "1 entry", "5 entries".
func Plural[N int | uint32 | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// OneOf formats "a, b or c".
func OneOf(choices []string) string {
	last := len(choices) - 1
	if last < 1 {
		return strings.Join(choices, "")
	}
	return strings.Join(choices[:last], ", ") + " or " + choices[last]
}

func TaskCount(n int) string { return Plural(n, "task", "tasks") }

// FirstFew names the first items and counts the rest: "a, b, c and 12 more".
func FirstFew[T any](items []T, name func(T) string) string {
	return describe.FirstFew(namesOfItems(items, name))
}

// Every names all items.
func Every[T any](items []T, name func(T) string) string {
	return strings.Join(namesOfItems(items, name), ", ")
}

func namesOfItems[T any](items []T, name func(T) string) (names []string) {
	for _, item := range items {
		names = append(names, name(item))
	}
	return names
}
