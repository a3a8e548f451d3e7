package remark

// Code identifies a kind of remark. A client of another release may act on it, so a code keeps its meaning.
type Code string

// The client acts on these.
const (
	Unselected Code = "unselected"  // the service is in the files, but not among the selected ones
	Orphan     Code = "orphan"      // the service is no longer in the files
	JobRun     Code = "job-run"     // whether the deploy runs the job
	Refusal    Code = "refusal"     // the plan also lists it as a problem
	LastBackup Code = "last-backup" // how old the backup is of data that a new image may migrate
)

// Specs and updates.
const (
	Spec          Code = "spec"
	Schedule      Code = "schedule"
	ModeChange    Code = "mode-change"
	Drift         Code = "drift"
	Unchangeable  Code = "unchangeable"
	Unapplied     Code = "unapplied"
	OneShot       Code = "one-shot"
	Handover      Code = "handover"
	Dependency    Code = "dependency"
	Build         Code = "build"
	Exited        Code = "exited"
	Unplaced      Code = "unplaced"
	Convergence   Code = "convergence"
	FailedDeploy  Code = "failed-deploy"
	FailedService Code = "failed-service"
	FailingUpdate Code = "failing-update"
	FailingCheck  Code = "failing-check"
	StartPeriod   Code = "start-period"
	Loss          Code = "loss"
)

// Machines and images.
const (
	Machine      Code = "machine"
	HostSettings Code = "host-settings"
	Limits       Code = "limits"
	OldEngine    Code = "old-engine"
	AbsentDevice Code = "absent-device"
	Pull         Code = "pull"
	MovedTag     Code = "moved-tag"
)

// Data.
const (
	StaleCopy   Code = "stale-copy"
	LocalData   Code = "local-data"
	SharedData  Code = "shared-data"
	Volume      Code = "volume"
	UnnamedData Code = "unnamed-data"
	Folder      Code = "folder"
	Database    Code = "database"
)

// Networks and sites.
const (
	Isolation     Code = "isolation"
	BrokenLink    Code = "broken-link"
	Port          Code = "port"
	Loopback      Code = "loopback"
	HiddenAddress Code = "hidden-address"
	EndpointMode  Code = "endpoint-mode"
	Route         Code = "route"
	NoProxy       Code = "no-proxy"
	UncheckedSite Code = "unchecked-site"
)

// Other stacks and tools.
const (
	OtherProject Code = "other-project"
	TwinStack    Code = "twin-stack"
	Placeholder  Code = "placeholder"
	ToolLabel    Code = "tool-label"
	Watchtower   Code = "watchtower"
)
