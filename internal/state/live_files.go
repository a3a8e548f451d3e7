package state

import (
	"encoding/json"

	"skep/api"
)

// LiveFiles returns the paths on its node that t mounts in place of configs, by the targets of those.
func LiveFiles(t *api.Task) (paths map[string]string) {
	if text := label(t, LiveFilesLabel); text != "" {
		_ = json.Unmarshal([]byte(text), &paths) // only SetLiveFiles writes it
	}
	return paths
}

// SetLiveFiles records the paths that [LiveFiles] reads.
func SetLiveFiles(t *api.Task, paths map[string]string) {
	text, _ := json.Marshal(paths) // strings always encode
	setLabel(t, LiveFilesLabel, string(text))
}
