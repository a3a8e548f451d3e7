package exec

import (
	"context"
	"iter"
	"time"

	"skep/api"
	"skep/model/template"
)

// Executor runs tasks on one machine. Its methods may be called concurrently.
type Executor interface {
	// Describe reports the machine's resources and capabilities. Each supported runtime is listed
	// as a plugin of type "Runtime".
	Describe(ctx context.Context) (*api.NodeDescription, error)
	// Configure is called whenever the managers' Node object changes.
	Configure(ctx context.Context, node *api.Node) error
	// Controller returns a controller for task without acting on the task. An error means that
	// this executor can never run it.
	Controller(task *api.Task, deps Dependencies) (Controller, error)
	// SetNetworkBootstrapKeys sets the encryption keys for overlay networks.
	SetNetworkBootstrapKeys(keys []*api.EncryptionKey) error
}

// Dependencies gives a task access to the secrets, configs and volumes that its spec references.
type Dependencies interface {
	// Node returns the node's template data.
	Node() template.Node
	// Secret returns a secret of the task by ID. The error is Temporary while it
	// may still arrive.
	Secret(id string) (*api.Secret, error)
	// Config returns a config of the task by ID, as Secret does.
	Config(id string) (*api.Config, error)
	// Volume returns the mount path of a volume, with a Temporary error if it is not mounted yet.
	Volume(id string) (path string, err error)
}

// Controller manages the lifecycle of one task. Operations are called one at a time, except for
// Close, Logs and the status methods.
//
// Every operation is idempotent: repeating it returns nil, ErrTaskPrepared or ErrTaskStarted. On
// cancellation it returns promptly and leaves the task in its current state. An error is permanent
// unless IsTemporary reports otherwise.
type Controller interface {
	// Update supplies a new version of the task. Settings that were already applied do not change.
	Update(ctx context.Context, task *api.Task) error
	// Prepare gets everything that the task needs to start.
	Prepare(ctx context.Context) error
	// Start starts the task and returns once it is healthy.
	Start(ctx context.Context) error
	// Wait blocks until the task exits. It returns nil for exit code 0. Otherwise the error wraps
	// an ExitError if the code is known.
	Wait(ctx context.Context) error
	// Shutdown stops the task gracefully and returns when all its processes have exited. It
	// succeeds for a task that never started.
	Shutdown(ctx context.Context) error
	// Terminate is like Shutdown but kills the task immediately.
	Terminate(ctx context.Context) error
	// Remove stops the task if needed and deletes its resources, including logs. It succeeds if
	// the task does not exist.
	Remove(ctx context.Context) error
	// Close cancels the controller's operations. It does not stop the task.
	Close() error
}

// ContainerStatuser is a Controller that reports the process ID and exit code.
type ContainerStatuser interface {
	// ContainerStatus returns nil if there is no status yet.
	ContainerStatus(ctx context.Context) (*api.ContainerStatus, error)
}

// PortStatuser is a Controller that publishes ports on its node.
type PortStatuser interface {
	// PortStatus returns the ports in use, nil when there are none.
	PortStatus(ctx context.Context) (*api.PortStatus, error)
}

// Logger is a Controller that stores the task's output.
type Logger interface {
	// Logs yields the task's output, oldest first. With Follow it waits for a prepared task to
	// start and continues until the task exits or ctx is done. Logs remain readable until the task
	// is removed. An error ends the sequence.
	Logs(ctx context.Context, options LogOptions) iter.Seq2[LogMessage, error]
}

// LogOptions selects part of a task's logs.
type LogOptions struct {
	// Follow streams new output as it is written.
	Follow bool
	// Tail limits existing output to its last Tail messages. Zero means all and a negative value
	// means none.
	Tail int
	// Since, if set, excludes older messages.
	Since time.Time
	// Streams, if not empty, excludes other streams.
	Streams []api.LogStream
}

// LogMessage is one line, or a chunk of a long line.
type LogMessage struct {
	Time   time.Time
	Stream api.LogStream
	// Data includes the trailing newline, if any.
	Data []byte
	// Notice means that Data is not task output but describes output that was lost.
	Notice bool
}
