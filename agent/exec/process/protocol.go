package process

import (
	"syscall"
	"time"
)

// shimConfig is sent to a shim on its stdin, which keeps the task's environment off the disk.
type shimConfig struct {
	Task      string
	Directory directory

	// Path is the program. Args includes argv[0].
	Path string
	Args []string
	Env  []string
	Dir  string
	User *account

	StopSignal syscall.Signal
	StopDelay  time.Duration
	StopGrace  time.Duration

	Holdings allocation
	// Reserved is the number of port reservation sockets that follow reportFD.
	Reserved int
	Logs     logLimits
	Streams  shimStreams
}

// shimStreams describes the descriptors of an attached session, which follow the port reservations: a
// terminal, or else the session's standard output and error and the frames of its input.
type shimStreams struct{ Attached, Terminal, Input bool }

// logLimits bounds the disk usage of a task's logs.
type logLimits struct {
	// Size is the maximum size of a file in bytes, and Files the number of files kept.
	Size  int64
	Files int
}

// account holds the numeric credentials of a process.
type account struct {
	UID, GID uint32
	Groups   []uint32
}

func (a *account) credential() *syscall.Credential {
	if a == nil {
		return nil
	}
	return &syscall.Credential{Uid: a.UID, Gid: a.GID, Groups: a.Groups}
}

// startReport is the shim's only message to the agent.
type startReport struct {
	// Run is valid if the process was started.
	Run runRecord
	// Already means that another shim has started the task, so this one exits.
	Already bool
	// Error is the reason the process could not be started.
	Error string
}
