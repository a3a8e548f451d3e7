package output

import (
	"fmt"
	"strings"

	"github.com/docker/go-units"

	"skep/internal/service/describe"
)

// BytesText formats a size in binary units: "512MiB".
func BytesText(n int64) string { return units.BytesSize(float64(n)) }

// EnumTitle turns an enum's name into a word: "RUNNING" into "Running".
func EnumTitle(enum fmt.Stringer) string {
	s := strings.ReplaceAll(enum.String(), "_", " ")
	if s == "" {
		return ""
	}
	return s[:1] + strings.ToLower(s[1:])
}

// Plural formats a count: "1 entry", "5 entries".
func Plural[N int | uint32 | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// TaskCount formats a number of tasks: "1 task", "5 tasks".
func TaskCount(n int) string { return Plural(n, "task", "tasks") }

// OneOf formats "a, b or c".
func OneOf(choices []string) string {
	last := len(choices) - 1
	if last < 1 {
		return strings.Join(choices, "")
	}
	return strings.Join(choices[:last], ", ") + " or " + choices[last]
}

// FirstFew names the first items and counts the rest: "a, b, c and 12 more".
func FirstFew[T any](items []T, name func(T) string) string {
	return describe.FirstFew(namesOfItems(items, name))
}

// JoinAll names all items.
func JoinAll[T any](items []T, name func(T) string) string {
	return strings.Join(namesOfItems(items, name), ", ")
}

func namesOfItems[T any](items []T, name func(T) string) (names []string) {
	for _, item := range items {
		names = append(names, name(item))
	}
	return names
}
