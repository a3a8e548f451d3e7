package previous

import (
	"slices"

	"skep/api/skep"
)

// Capabilities returns the names that a leader of 0.12.0 expects from every manager before it admits those features.
func Capabilities() []string {
	return []string{
		"volume-moves", "pin-moves", "stack-moves", "data-backups", "update-backups", "load-and-undo", "schedules",
		"route-markers", "registry-logins", "notifications", "discord-and-gotify", "shipped-images", "project-machines",
		"stack-operations", "data-rollbacks", "deploys", "users", "site-check-pages", "pairing", "read-socket",
		"host-settings", "local-networks", "unconfined-paths",
	}
}

// The swarmctl of 0.12.0 takes a response without one of the following fields for that of a leader which has ignored a
// part of the request.

// EchoPlan confirms the check for losses, the loopback ports and --node.
func EchoPlan(plan *skep.StackPlan, options *skep.StackOptions, services []*skep.StackService) {
	plan.LossesChecked = true
	plan.LoopbackDecided = slices.ContainsFunc(services, func(s *skep.StackService) bool { return s.LoopbackPorts != "" })
	plan.NodeDecided = options.GetNodeId() != ""
}

// EchoHeldJob confirms --workdir and, if the job overrides its service, --entrypoint and --user.
func EchoHeldJob(response *skep.RunResponse, request *skep.CreateHeldJobRequest, overrides bool) {
	response.Workdir = request.GetWorkdir()
	response.Overridden = overrides
}

// EchoMoves confirms that the leader can move a stack.
func EchoMoves(response *skep.ListVolumeMovesResponse) {
	response.MovesStacks = true
}

// EchoRestores confirms --stack and --undo.
func EchoRestores(plan *skep.PlanVolumeRestoresResponse, request *skep.PlanVolumeRestoresRequest) {
	plan.Stack = request.GetStack()
	plan.Undo = request.GetUndo()
}

// EchoConvergence confirms that the statuses include the runs of scheduled jobs.
func EchoConvergence(response *skep.ConvergenceResponse, request *skep.ConvergenceRequest) {
	response.WithRuns = request.GetWithRuns()
}
