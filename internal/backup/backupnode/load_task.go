package backupnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/engine/nodelink"
	"skep/internal/state"
)

const (
	// loadPatience limits how long the task of a load may take to listen, and to write out its data when it stops.
	loadPatience = 10 * time.Minute
	// settleChecks is how many checks in a row, a second apart, must find it listening. A database opens its port a
	// moment before it accepts clients.
	settleChecks = 3
)

// loadTask is a one-off task of a database, on new volumes.
type loadTask struct {
	engine Engine
	id     string
}

// load runs a command with a dump as its input, and stops the task cleanly.
func (t loadTask) load(ctx context.Context, repository restic.Repository, snapshotID string, argv []string) error {
	c, err := t.awaitPort(ctx)
	if err != nil {
		return err
	}
	docker := t.engine.Docker(ctx)
	info, err := docker.Info(ctx, client.InfoOptions{})
	if err != nil {
		return err
	}
	task, err := t.engine.Task(ctx, t.id)
	if err != nil {
		return err
	}
	err = whileRoom(ctx, info.Info.DockerRootDir+"/volumes", func(ctx context.Context) error {
		return feedCommand(ctx, task, argv, func(ctx context.Context, in io.Writer) error { return repository.StreamOutput(ctx, snapshotID, in) })
	})
	if err != nil {
		return err
	}
	return t.stop(ctx, c.ID)
}

// awaitPort isolates the task, and waits until it listens beyond loopback, which the temporary server of an entrypoint does not.
func (t loadTask) awaitPort(ctx context.Context) (container.InspectResponse, error) {
	beyondLoopback := func(socket string) bool {
		address, err := netip.ParseAddrPort(socket)
		return err == nil && !address.Addr().IsLoopback()
	}
	deadline, passed := time.After(loadPatience), 0
	for {
		c, err := t.engine.InspectTask(ctx, t.id)
		if err != nil {
			return c, err
		}
		if !c.State.Running {
			return c, t.withLog(ctx, c, fmt.Sprintf("exited with status %d before the load", c.State.ExitCode))
		}
		// The engine attaches a task without networks to its bridge, through which it could reach the live database.
		if _, attached := c.NetworkSettings.Networks["bridge"]; attached {
			if _, err := t.engine.Docker(ctx).NetworkDisconnect(ctx, "bridge", client.NetworkDisconnectOptions{Container: c.ID}); err != nil {
				return c, t.withLog(ctx, c, fmt.Sprintf("could not be disconnected (%v)", err))
			}
		}
		sockets, _ := t.engine.Listening(c) // the next check sees if it has exited
		passed++
		if !slices.ContainsFunc(sockets, beyondLoopback) {
			passed = 0
		}
		if passed == settleChecks {
			return c, nil
		}
		select {
		case <-ctx.Done():
			return c, ctx.Err()
		case <-deadline:
			return c, t.withLog(ctx, c, fmt.Sprintf("has not listened on a TCP port beyond loopback within %v", loadPatience))
		case <-time.After(time.Second):
		}
	}
}

// stop fails unless the task ends in response to its stop signal. A database that is killed may lose loaded rows.
func (t loadTask) stop(ctx context.Context, containerID string) error {
	seconds := int(loadPatience.Seconds())
	if _, err := t.engine.Docker(ctx).ContainerStop(ctx, containerID, client.ContainerStopOptions{Timeout: &seconds}); err != nil {
		return err
	}
	c, err := t.engine.InspectTask(ctx, t.id)
	if err != nil {
		return err
	}
	clean := []int{0, 128 + int(syscall.SIGINT), 128 + int(syscall.SIGTERM)} // a JVM reports the signal
	if c.State.Running || !slices.Contains(clean, c.State.ExitCode) {
		return t.withLog(ctx, c, fmt.Sprintf("did not stop cleanly after the load (status %d)", c.State.ExitCode))
	}
	return nil
}

// withLog returns an error that says what the task did, and ends with its log.
func (t loadTask) withLog(ctx context.Context, c container.InspectResponse, did string) error {
	messages := tail(c.State.Error)
	options := client.ContainerLogsOptions{ShowStdout: true, ShowStderr: true, Tail: "20"}
	if log, err := t.engine.Docker(ctx).ContainerLogs(ctx, c.ID, options); err == nil {
		defer log.Close()
		_, _ = stdcopy.StdCopy(&messages, &messages, log) // a part of it is better than none
	}
	return fmt.Errorf("the temporary task %s: %s", did, messages.line())
}

// feedCommand runs a command with what dump writes as its input. It fails unless both succeed.
func feedCommand(ctx context.Context, task nodelink.Task, argv []string, dump func(context.Context, io.Writer) error) error {
	process, err := task.Exec(ctx, &skep.ExecCommand{Argv: readingAllInput(failingAsAWhole(argv)), Stdin: true})
	if err != nil {
		return fmt.Errorf("start the load command: %w", err)
	}
	defer context.AfterFunc(ctx, func() { process.Signal(syscall.SIGKILL); process.Close() })()
	input, fed := &commandInput{Writer: process}, make(chan error, 1)
	go func() {
		err := dump(ctx, input)
		_ = process.CloseWrite() // it fails if the command has exited
		fed <- err
	}()
	var stdout, stderr tail
	status, err := process.Wait(&stdout, &stderr)
	process.Close()
	dumpErr := <-fed
	if len(stderr) == 0 {
		stderr = stdout
	}
	switch {
	case dumpErr != nil && !input.refused:
		return fmt.Errorf("read the dump: %w", dumpErr)
	case err != nil:
		return fmt.Errorf("run the load command: %w", err)
	case status != 0:
		return fmt.Errorf("the command in %s exited with status %d: %s", state.BackupLoadLabel, status, stderr.line())
	case input.refused:
		return errors.New(unreadDump)
	}
	return nil
}

const unreadDump = "the load command exited before the end of the dump: have it read its standard input"

// readingAllInput makes a shell command fail if it leaves input unread. A small dump fits in the pipe, so no write fails.
func readingAllInput(argv []string) []string {
	const check = `"$@" || exit; if read -r rest || [ -n "$rest" ]; then echo "` + unreadDump + `" >&2; exit 1; fi`
	if len(argv) == 0 || argv[0] != "/bin/sh" { // the image may have no shell
		return argv
	}
	return append([]string{argv[0], "-c", check, "sh"}, argv...)
}

// commandInput tells a command that has stopped reading from a dump that cannot be read.
type commandInput struct {
	io.Writer
	refused bool
}

func (in *commandInput) Write(p []byte) (int, error) {
	n, err := in.Writer.Write(p)
	in.refused = in.refused || err != nil
	return n, err
}
