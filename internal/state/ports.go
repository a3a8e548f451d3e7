package state

import (
	"encoding/json"

	"skep/api"
)

// PortEntry is an ingress port with all the fields by which an engine tells it from another.
type PortEntry struct {
	Published uint32                  `json:"published"`
	Target    uint32                  `json:"target"`
	Protocol  api.PortConfig_Protocol `json:"protocol,omitempty"`
	Name      string                  `json:"name,omitempty"`
}

// MissesPorts reports whether t has to be replaced because it lacks entries that the engines have counted
// for its ingress ports, or lists earlier ones that the other tasks of its service do not.
func MissesPorts(t *api.Task) bool { return label(t, MissedPortsLabel) != "" }

// MissedPorts returns the entries that t lacks, or nil if it has no valid record of them.
func MissedPorts(t *api.Task) []PortEntry {
	var entries []PortEntry
	if !MissesPorts(t) || json.Unmarshal([]byte(label(t, MissedPortsLabel)), &entries) != nil {
		return nil
	}
	return entries
}

// SetMissedPorts records the entries that t lacks.
func SetMissedPorts(t *api.Task, entries []PortEntry) {
	text, _ := json.Marshal(entries) // numbers and strings always encode
	setLabel(t, MissedPortsLabel, string(text))
}
