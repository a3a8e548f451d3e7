package mountfactsnode

import (
	"context"
	"path/filepath"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
)

// searchTimeout ends the searches early enough for the rest of the reply to reach the leader.
const searchTimeout = 5 * time.Second

// searchMounts adds to reply what has happened to its paths under the running tasks. A search that times out adds nothing.
func (i *Inspector) searchMounts(ctx context.Context, reply *skep.NodeMounts) {
	if len(reply.Paths) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	// Nothing can interrupt a read, so no one waits for these goroutines.
	edited, moved := make(chan []*skep.EditedMount, 1), make(chan []*skep.MovedFolder, 1)
	requested := requestedFolders(reply.Paths)
	go func() { edited <- i.findEdits(ctx, requested) }()
	go func() { moved <- i.findMoves(ctx, requested) }()
	for range 2 {
		select {
		case reply.Edited = <-edited:
		case reply.Moved = <-moved:
		case <-ctx.Done():
			return
		}
	}
}

// spellings holds the ways in which a request writes each path, by the path as an engine shows it.
type spellings map[string][]string

// requestedFolders returns those of paths that can hold data or settings.
func requestedFolders(paths map[string]skep.NodePath_Kind) spellings {
	requested := spellings{}
	for path := range paths {
		if claims.KindOf(nil, claims.Bind(path)) == claims.Folder {
			clean := filepath.Clean(path)
			requested[clean] = append(requested[clean], path)
		}
	}
	return requested
}
