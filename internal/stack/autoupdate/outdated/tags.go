package outdated

import (
	"context"
	"slices"
)

// tagList is the answer of a registry.
type tagList struct {
	tags []string
	// cut means that it may be incomplete.
	cut bool
	err error
}

// tagsFor returns the tags to compare with a deployed one. Some registries list the oldest first, so a list that is cut
// lacks just those that matter. A second list then begins at the deployed tag.
func (r *repository) tagsFor(ctx context.Context, deployed string) tagList {
	first := r.listAfter(ctx, "")
	if !first.cut {
		return first
	}
	if !slices.Contains(first.tags, deployed) {
		// The tags between the two lists remain unknown.
		return tagList{tags: slices.Concat(first.tags, r.listAfter(ctx, deployed).tags), cut: true}
	}
	// The first list has what follows the deployed tag, up to its end. An overlap of one tag shows that the registry continues there.
	overlap := first.tags[len(first.tags)-1]
	second := r.listAfter(ctx, first.tags[len(first.tags)-2])
	isComplete := second.err == nil && !second.cut && slices.Contains(second.tags, overlap)
	return tagList{tags: slices.Concat(first.tags, second.tags), cut: !isComplete}
}

func (r *repository) listAfter(ctx context.Context, tag string) tagList {
	list, listed := r.lists[tag]
	if !listed {
		list.tags, list.cut, list.err = r.lookups.Tags(ctx, r.name, tag)
		r.lists[tag] = list
	}
	return list
}
