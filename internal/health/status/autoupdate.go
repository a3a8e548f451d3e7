package status

import (
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/data/claims"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/store"
	"skep/store/collection"
)

// maxLogLines and maxLogLine, in characters, keep a message within the limits of the chat services.
const maxLogLines, maxLogLine = 10, 200

// AutoUpdatesOf returns a copy of the record of a stack, or nil.
func AutoUpdatesOf(s *store.Snapshot, stack string) *skep.AutoUpdates {
	record, _ := collection.AutoUpdates().Get(s, state.AutoUpdatesID(stack))
	return record
}

// UpdateChanges describes the images of an update, with their versions if those are known.
func UpdateChanges(s *store.Snapshot, u *skep.UnattendedUpdate) string {
	return describe.ImageChanges(u, AutoUpdatesOf(s, u.Stack).GetVersions())
}

// UpdateFailure returns the cause and the last log lines of an update, without the stack's confidential values.
func UpdateFailure(s *store.Snapshot, u *skep.UnattendedUpdate) (cause string, log []string) {
	var specs []*api.ServiceSpec
	for _, svc := range ServicesOf(s, u.Stack) {
		specs = append(specs, redact.SpecsOf(s, svc.GetId())...)
	}
	values := redact.NewFinder(s).Specs(specs...)
	for line := range strings.Lines(values.Message(u.Log)) {
		unquoted := strings.TrimPrefix(strings.TrimSpace(line), "| ")
		if text := []rune(escape.Line(unquoted)); len(text) > 0 {
			log = append(log, string(text[:min(len(text), maxLogLine)]))
		}
	}
	return escape.Line(values.Message(u.Cause)), log[max(0, len(log)-maxLogLines):]
}

// ServicesOf returns the services of a stack.
func ServicesOf(s *store.Snapshot, stack string) (services []*api.Service) {
	for svc := range s.Services.All() {
		if claims.StackOf(svc) == stack {
			services = append(services, svc)
		}
	}
	return services
}
