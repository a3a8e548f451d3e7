package backupnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/engine/nodelink"
	"skep/internal/state"
)

// saveOutput saves what a command prints in a task. It fails unless the command prints something and exits 0.
func (rn *Runner) saveOutput(
	ctx context.Context, repository restic.Repository, of restic.Subject, r *skep.NodeBackupRequest,
) (restic.Saved, error) {
	if rn.NoExec {
		return restic.Saved{}, fmt.Errorf("swarmd runs with --no-exec there: remove the service label %s", state.BackupCommandLabel)
	}
	return repository.SaveStream(ctx, of, restic.OutputFile, func(ctx context.Context, out io.Writer) error {
		task, err := rn.Engine.Task(ctx, r.TaskId)
		if err != nil {
			return err
		}
		return runCommand(ctx, task, r.Command, out)
	})
}

// runCommand ends the command once it has printed nothing for restic.StallLimit. Its errors begin as
// state.WithoutCommandMessages expects.
func runCommand(ctx context.Context, task nodelink.Task, argv []string, out io.Writer) error {
	var messages tail
	stdout, stderr := &counter{Writer: out}, &counter{Writer: &messages}
	ctx, stop := restic.WhileProgressing(ctx, restic.StallLimit, func() bool {
		printed, complained := stdout.progressed(), stderr.progressed()
		return printed || complained
	})
	defer stop()
	process, err := task.Exec(ctx, &skep.ExecCommand{Argv: failingAsAWhole(argv)})
	if err != nil {
		return fmt.Errorf("start the backup command: %w", err)
	}
	end := func() { process.Signal(syscall.SIGKILL); process.Close() }
	defer end()
	defer context.AfterFunc(ctx, end)()
	status, err := process.Wait(stdout, stderr)
	switch {
	case errors.Is(context.Cause(ctx), restic.ErrStalled):
		return fmt.Errorf("the backup command has printed nothing for %v: it was ended; if it needs longer, have it report "+
			"its progress on its standard error; %s", restic.StallLimit, cmp.Or(messages.line(), "it gave no messages"))
	case err != nil:
		return fmt.Errorf("run the backup command: %w", err)
	case status != 0:
		return fmt.Errorf("the backup command exited with status %d: %s", status, messages.line())
	case stdout.bytes.Load() == 0:
		return errors.New("the backup command printed nothing: have it write to its standard output")
	}
	return nil
}

// shellWithCommand matches "sh -c" and the like. Its group is the shell.
const shellWithCommand = `((?:[\w/]*/)?(?:ba)?sh|[\w/]*/d?ash)(?:\s+-[a-z]+)*\s+-[a-z]*c\s`

var (
	// pipe matches what may be a pipe in a shell command.
	pipe = regexp.MustCompile(`[^|]\|[^|]`)
	// startsShell matches arguments that begin with a shell, and nestedShell a command that has one before any quote.
	startsShell = regexp.MustCompile(`^` + shellWithCommand)
	nestedShell = regexp.MustCompile(`^(?:[^'"]*\s)?` + shellWithCommand)
)

// withPipefail starts the shell $0 with its arguments, so that it notices the failure of any command of a pipeline.
const withPipefail = `if (set -o pipefail) 2>/dev/null; then exec "$0" -o pipefail "$@"
elif command -v bash >/dev/null; then exec bash -o pipefail "$@"
else echo "the shell of this image would hide a failure before a pipe: leave the pipe out, as restic compresses the output" >&2; exit 2; fi`

// failingAsAWhole returns a command that fails if any part of it does. "pg_dump | gzip" would otherwise succeed
// with half a dump.
func failingAsAWhole(argv []string) []string {
	for i, shell := range argv {
		arguments := argv[i+1:]
		match := startsShell.FindStringSubmatch(strings.Join(argv[i:], " "))
		if match == nil || match[1] != shell || !slices.ContainsFunc(arguments, pipe.MatchString) {
			continue
		}
		whole := slices.Concat(argv[:i], []string{shell, "-c", withPipefail, shell})
		for _, argument := range arguments {
			whole = append(whole, guardNestedShell(argument))
		}
		return whole
	}
	return argv
}

// guardNestedShell applies withPipefail to a shell that a command starts, because that inherits no options.
func guardNestedShell(command string) string {
	match := nestedShell.FindStringSubmatchIndex(command)
	if match == nil || !pipe.MatchString(command) {
		return command
	}
	start, end := match[2], match[3]
	return command[:end] + " -c '" + withPipefail + "' " + command[start:]
}

// counter follows what a command prints.
type counter struct {
	io.Writer
	bytes atomic.Int64
	// writing is set while the command waits for the Writer.
	writing atomic.Bool
	seen    int64
}

func (c *counter) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	c.writing.Store(true)
	defer c.writing.Store(false)
	return c.Writer.Write(p)
}

// progressed reports whether the command has printed since the last call, or is trying to.
func (c *counter) progressed() bool {
	before := c.seen
	c.seen = c.bytes.Load()
	return c.seen > before || c.writing.Load()
}

// tail keeps the end of what is written to it.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	const kept = 400
	*t = append(*t, p...)
	*t = (*t)[max(0, len(*t)-kept):]
	return len(p), nil
}

func (t *tail) line() string { return strings.Join(strings.Fields(string(*t)), " ") }
