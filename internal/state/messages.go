package state

import (
	"strconv"
	"strings"

	"skep/api"
)

// This file has the messages that carry a fact for which their protocol has no field. Other releases,
// and in part Docker's managers, write and match the same words.

const demotionWaits = "demotion waits: "

// DemotionWaitsMessage returns the status message of a node whose demotion is blocked.
func DemotionWaitsMessage(cause string) string { return demotionWaits + cause }

// DemotionWaits reports whether a node's status says that its demotion is blocked.
func DemotionWaits(s *api.NodeStatus) bool { return strings.HasPrefix(s.GetMessage(), demotionWaits) }

// NoFreeAddress begins the error of a task that gets no address on a full network.
func NoFreeAddress(network string) string { return "network " + network + " has no free address" }

// AwaitsFreeAddress reports whether the error of t begins with [NoFreeAddress].
func AwaitsFreeAddress(t *api.Task, network string) bool {
	return strings.HasPrefix(t.GetStatus().GetErr(), NoFreeAddress(network))
}

const nonZeroExit = "task: non-zero exit"

// ExitError begins the error of a task whose program has exited. Docker's agent uses the same words.
func ExitError(code int) string { return nonZeroExit + " (" + strconv.Itoa(code) + ")" }

// ExitedWithError reports whether the error of t begins with [ExitError]. A task also fails if its container does not
// start, or is missing, and each agent has its own words for that.
func ExitedWithError(t *api.Task) bool { return strings.HasPrefix(t.GetStatus().GetErr(), nonZeroExit) }

// MemberRemovedMessage is the message of the NotFound error that a removed raft member receives.
const MemberRemovedMessage = "raft: member was removed from the cluster"

// MemberRemoved reports whether the message of a NotFound error says that the caller was removed from raft.
func MemberRemoved(message string) bool { return message == MemberRemovedMessage }

// VariablePhrase precedes the variable's name in an error that may quote part of its value. Container
// runtimes use the same words.
const VariablePhrase = "environment variable"

const logWarning = "warning: "

// IncompleteLogsMessage returns the error message that ends a log stream with gaps.
func IncompleteLogsMessage(causes string) string {
	return logWarning + "incomplete log stream: " + causes
}

// IncompleteLogs reports whether the error message that ended a log stream is about gaps, and describes them.
func IncompleteLogs(message string) (description string, ok bool) {
	return strings.CutPrefix(message, logWarning)
}

// DialFailure reports whether the message of an Unavailable error is gRPC's own for a connection that could
// not be made, and returns the cause. gRPC gives that case no code or type.
func DialFailure(message string) (cause string, ok bool) {
	cause, ok = strings.CutPrefix(message, "connection error: desc = ")
	if plain, err := strconv.Unquote(cause); err == nil {
		cause = plain
	}
	return strings.TrimPrefix(cause, "transport: Error while dialing: "), ok
}

// ResponseTooLarge reports whether the message of a ResourceExhausted error is gRPC's own for an oversized
// response, rather than the server's.
func ResponseTooLarge(message string) bool {
	return strings.HasPrefix(message, "grpc: received message larger")
}
