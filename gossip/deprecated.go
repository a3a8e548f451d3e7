package gossip

// Look is the former name of ContactPeers.
//
// Deprecated: Use [Seed.ContactPeers].
func (s *Seed) Look() { s.ContactPeers() }
