package snap

// Forsake is the former name of RemoveUnadopted.
//
// Deprecated: Use [Dir.RemoveUnadopted].
func (d Dir) Forsake() error { return d.RemoveUnadopted() }
