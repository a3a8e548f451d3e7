// Package checkout asks git about the files of a project: which it tracks, which it ignores, and where they come from.
//
// It never fails. Without git or a repository, nothing is tracked or ignored, and the origin is unknown.
package checkout
