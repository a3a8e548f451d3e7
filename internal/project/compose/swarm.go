package compose

import (
	"skep/internal/data/mounts"
	"skep/internal/state"
)

// Swarm is what the translation of a project needs to know about its destination.
type Swarm = mounts.Record

// sentFileLabels returns the labels for the config of a sent file. One that an earlier release has created gets none,
// so that unchanged files plan no change.
func sentFileLabels(w Swarm, name string) map[string]string {
	for _, c := range w.Configs {
		a := c.GetSpec().GetAnnotations()
		isVersion := a.GetName() == name || a.GetLabels()[state.VersionOfLabel] == name
		if isVersion && a.GetLabels()[SentFileLabel] == "" {
			return nil
		}
	}
	return map[string]string{SentFileLabel: "true"}
}
