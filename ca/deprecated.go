package ca

// AskedKey is the former name of PendingKey.
//
// Deprecated: Use [Files.PendingKey].
func (f *Files) AskedKey() (Key, bool) { return f.PendingKey() }
