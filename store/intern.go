package store

import (
	"unique"

	"skep/api"
)

// maxInternedMetas bounds a taskInterner to about 1 MB.
const maxInternedMetas = 4096

// taskInterner deduplicates the metadata and status texts of decoded tasks. Tasks
// written by one transaction share much of this memory on the leader. Without
// interning, a manager would need more memory to restart than it needed to run.
type taskInterner struct {
	metas map[metaKey]*api.Meta
}

// metaKey selects a candidate; equality is checked separately.
type metaKey struct {
	version      uint64
	createdNanos int32
}

// intern modifies t, which must not be stored yet.
func (in *taskInterner) intern(t *api.Task) {
	if s := t.Status; s != nil {
		// The handles are not kept, so a text is shared until the next GC cycle.
		s.Message, s.Err = unique.Make(s.Message).Value(), unique.Make(s.Err).Value()
	}
	if in.metas == nil || len(in.metas) >= maxInternedMetas {
		in.metas = map[metaKey]*api.Meta{}
	}
	key := metaKey{t.GetMeta().GetVersion().GetIndex(), t.GetMeta().GetCreatedAt().GetNanos()}
	t.Meta = dedup(t.Meta, in.metas[key])
	in.metas[key] = t.Meta
}
