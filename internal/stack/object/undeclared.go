package object

// The notes of a plan on a service that the request leaves out.
const (
	UnselectedNote = "its profile is not selected, so it stays as it is"
	OrphanNote     = "it is not in the files and stays; --prune removes it"
)
