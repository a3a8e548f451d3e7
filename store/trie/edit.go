package trie

// Edit lets a writer modify in place the nodes it has created. With a nil *Edit, every
// write copies its path. Call Share before publishing a map written through an Edit.
type Edit struct{ owner *owner }

// owner is compared by address, so it must not have size zero.
type owner struct{ _ byte }

// Share makes all maps written through e so far immutable. Until the next write,
// further calls do nothing and are safe from any goroutine.
func (e *Edit) Share() {
	if e != nil && e.owner != nil {
		e.owner = nil
	}
}

func (e *Edit) token() *owner {
	if e == nil {
		return nil
	}
	if e.owner == nil {
		e.owner = new(owner)
	}
	return e.owner
}
