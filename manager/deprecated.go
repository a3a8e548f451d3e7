package manager

// Founded is the former name of Initialized.
//
// Deprecated: Use [Manager.Initialized].
func (m *Manager) Founded() bool { return m.Initialized() }

// Waits is the former name of NotReadyReason.
//
// Deprecated: Use [Manager.NotReadyReason].
func (m *Manager) Waits() string { return m.NotReadyReason() }
