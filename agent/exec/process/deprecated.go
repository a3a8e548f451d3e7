package process

// IsParent is the former name of IsShim.
//
// Deprecated: Use [IsShim].
func IsParent() bool { return IsShim() }

// ParentMain is the former name of ShimMain.
//
// Deprecated: Use [ShimMain].
func ParentMain() int { return ShimMain() }
