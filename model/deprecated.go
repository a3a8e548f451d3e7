package model

import (
	"time"

	"skep/api"
)

// SameToItself is the former name of SameNodeForAgent.
//
// Deprecated: Use [SameNodeForAgent].
func SameToItself(a, b *api.Node) bool { return SameNodeForAgent(a, b) }

// Advised is the former name of RetryAfter.
//
// Deprecated: Use [RetryAfter].
func Advised(err error) (time.Duration, bool) { return RetryAfter(err) }

// Everywhere is the former name of IsGlobal.
//
// Deprecated: Use [IsGlobal].
func Everywhere(spec *api.ServiceSpec) bool { return IsGlobal(spec) }
