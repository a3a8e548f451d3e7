package backupserver

import (
	"slices"

	"skep/internal/backup/coverage"
	"skep/store"
)

// WhyNoBackup says which settings keep a stack that has data from being saved before an update, or returns "".
func WhyNoBackup(s *store.Snapshot, stack string) string {
	isData := func(i *coverage.Item) bool { return i.Exempt() == "" || i.Off }
	if !slices.ContainsFunc(coverage.OfStack(s, slices.Concat(coverage.All(s), coverage.Unsaved(s)), stack), isData) {
		return ""
	}
	return whyUnsavable(s, stack)
}
