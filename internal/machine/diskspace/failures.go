package diskspace

import (
	"fmt"

	"skep/api/skep"
)

// failureOf returns why a prune has left unused images, or "".
func failureOf(result *skep.NodePrune) string {
	if result.GetError() != "" {
		return result.GetError()
	}
	for _, image := range result.GetImages() {
		if image.GetError() != "" {
			return fmt.Sprintf("remove %s: %s", image.GetName(), image.GetError())
		}
	}
	return ""
}

// setPruneFailure stores the failure of a node, or "" for none.
func (s *Server) setPruneFailure(id, failure string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if failure == "" {
		delete(s.pruneFailures, id)
		return
	}
	if s.pruneFailures == nil {
		s.pruneFailures = map[string]string{}
	}
	s.pruneFailures[id] = failure
}

func (s *Server) pruneFailure(id string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pruneFailures[id]
}
