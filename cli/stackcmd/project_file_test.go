package stackcmd

import (
	"encoding/json"
	"reflect"
	"testing"
)

// Release 0.12.0 was the first to store this file.
func TestStoredFormatOfRememberedProjects(t *testing.T) {
	t.Parallel()
	const stored = `{"swarms":[{"id":"c1","servers":["ssh://one"],"projects":[{"folder":"/shop","name":"shop","removed":true}]}]}`
	want := projectFile{Swarms: []*rememberedSwarm{{
		ID: "c1", Servers: []string{"ssh://one"}, Projects: []*rememberedProject{{Folder: "/shop", Name: "shop", Removed: true}},
	}}}
	var got projectFile
	if err := json.Unmarshal([]byte(stored), &got); err != nil || !reflect.DeepEqual(got, want) {
		read, _ := json.Marshal(got)
		t.Errorf("got %s, %v", read, err)
	}
}
