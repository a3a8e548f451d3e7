package logbroker

// Dismiss is the former name of CloseListeners.
//
// Deprecated: Use [Broker.CloseListeners].
func (b *Broker) Dismiss() { b.CloseListeners() }
