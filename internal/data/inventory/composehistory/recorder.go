package composehistory

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"skep/internal/data/anonymous/anonymousnode"
	"skep/internal/engine/localengine"
)

// Recorder keeps the node's records of Compose projects. All exported fields are required.
type Recorder struct {
	Engine *localengine.Engine
	// EditFolders calls edit with the stored folders of Compose projects, and saves them if edit returns true.
	EditFolders func(edit func(*[]Folder) bool) error
	// EditSmallVolumes does the same for their anonymous volumes with little or no data.
	EditSmallVolumes func(edit func(*[]Folder) bool) error
	// EditNames does the same for the host names of their containers. The record is not nil.
	EditNames func(edit func(Names) bool) error
	// EditPredecessors does the same for the mounts and images of those containers.
	EditPredecessors func(edit func(*[]Predecessor) bool) error
	Log              *slog.Logger

	editingPredecessors sync.Mutex
	anonymous           anonymousnode.Searcher
	// hostNames is the latest result of ReadHostNames.
	hostNames atomic.Pointer[map[string]string]
}
