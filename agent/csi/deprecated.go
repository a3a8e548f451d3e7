package csi

import "skep/model"

// Holding is the former name of Digest.
//
// Deprecated: Use [Volumes.Digest].
func (s *Volumes) Holding(hasher *model.AssignmentHasher) (sum model.AssignmentDigest) {
	return s.Digest(hasher)
}

// News is the former name of UnmountedReady.
//
// Deprecated: Use [Volumes.UnmountedReady].
func (s *Volumes) News() <-chan struct{} { return s.UnmountedReady() }

// GivenUp is the former name of TakeUnmounted.
//
// Deprecated: Use [Volumes.TakeUnmounted].
func (s *Volumes) GivenUp() []string { return s.TakeUnmounted() }
