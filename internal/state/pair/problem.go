package pair

import (
	"strings"

	"skep/internal/state"
)

// ProblemCode is the kind of the problem that a swarmd has with its engine. Most problems have none.
type ProblemCode string

const (
	// ProblemHangs means that the engine accepts requests, and does not answer them.
	ProblemHangs ProblemCode = "hangs"
	// ProblemNoAddress means that the machine has booted without the address that its engine has joined with.
	ProblemNoAddress ProblemCode = "no-address"
	// ProblemNewFlag means that swarmd has started with another address in a flag than its engine has joined with.
	ProblemNewFlag ProblemCode = "new-flag"
)

// Releases up to 0.13.0 report and store only the text. These words are theirs, and must not follow a change of today's
// messages.
const (
	uncodedHangs     = "the Docker Engine accepts requests, but does not answer"
	uncodedNoAddress = "the machine has started without its address"
)

// BootedWithoutAddress reports whether [Machine.Problem] is of the kind [ProblemNoAddress].
func (m Machine) BootedWithoutAddress() bool { return m.problemCode() == ProblemNoAddress }

// HasNewAddressFlag reports whether [Machine.Problem] is of the kind [ProblemNewFlag].
func (m Machine) HasNewAddressFlag() bool { return m.problemCode() == ProblemNewFlag }

// problemCode returns the kind of [Machine.Problem], or "".
func (m Machine) problemCode() ProblemCode {
	stored := labels(m.Swarmd)
	if code := stored[state.PairProblemCodeLabel]; code != "" {
		return ProblemCode(code)
	}
	switch problem := stored[state.PairProblemLabel]; {
	case strings.HasPrefix(problem, uncodedHangs):
		return ProblemHangs
	case strings.HasPrefix(problem, uncodedNoAddress):
		return ProblemNoAddress
	}
	return ""
}
