package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/internal/engine/inputshim"
	"skep/internal/sys/oomscore"
)

// shimName is the shim's argv[0] and its name in ps.
const shimName = "skep-task"

// Signals from the agent to a shim: stop the task gracefully, or kill it.
const (
	signalStop = syscall.SIGTERM
	signalKill = syscall.SIGUSR1
)

// reportFD is the descriptor on which a shim writes its startReport.
const reportFD = 3

// IsShim reports whether this process was started as the shim of a task, or of a one-off container's
// input. Every binary that creates an Executor or runs a node must check it at the top of main:
//
//	if process.IsShim() {
//		os.Exit(process.ShimMain())
//	}
func IsShim() bool { return len(os.Args) == 2 && os.Args[0] == shimName || inputshim.IsShim() }

// ShimMain runs the shim until all of the task's processes have exited. It returns the shim's
// own exit status.
func ShimMain() int {
	if inputshim.IsShim() {
		return inputshim.Main()
	}
	// PR_SET_PDEATHSIG fires when the forking thread exits, so that thread must stay alive.
	runtime.LockOSThread()
	if err := runShim(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func runShim() error {
	// Install handlers first so that no signal is lost. Unwanted signals are caught rather than
	// ignored, because the task would inherit SIG_IGN. SIGCHLD has its own channel so that it
	// cannot crowd out a stop request.
	children, requests := make(chan os.Signal, 1), make(chan os.Signal, 16)
	signal.Notify(children, syscall.SIGCHLD)
	signal.Notify(requests, signalStop, signalKill, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR2)
	unix.CloseOnExec(reportFD)
	oomscore.Unprotect(os.Getpid())
	reportPipe := os.NewFile(reportFD, "report")

	var config shimConfig
	if err := json.NewDecoder(os.Stdin).Decode(&config); err != nil {
		return fmt.Errorf("read shim configuration: %w; only swarmd should start this program", err)
	}
	for n := range config.Reserved {
		unix.CloseOnExec(reportFD + 1 + n) // held until the shim exits
	}
	if work := config.Holdings.Work; work != "" {
		if err := exemptFromCleanup(work); err != nil {
			fmt.Fprintln(os.Stderr, "lock the working directory:", err)
		}
	}
	p := &shim{config: config, logs: &logWriter{dir: config.Directory, limits: config.Logs}}
	result := p.begin()
	err := errors.Join(json.NewEncoder(reportPipe).Encode(result), reportPipe.Close())
	if result.Already || result.Error != "" {
		return err
	}
	// A failed report is not fatal: a restarted agent reads run.json.
	debug.FreeOSMemory()
	p.watch(children, requests)
	return p.finish(requests)
}

// exemptFromCleanup holds a shared lock on a temporary directory until this process exits.
// systemd-tmpfiles deletes old files in /tmp, but skips locked directories.
func exemptFromCleanup(dir string) error {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return unix.Flock(fd, unix.LOCK_SH|unix.LOCK_NB)
}

// shim supervises the process of one task.
type shim struct {
	config shimConfig
	logs   *logWriter
	copy   sync.WaitGroup
	pipe   []*os.File
	input  *os.File // stays open until the input is complete

	lock     *os.File
	pid      int
	status   unix.WaitStatus
	exitedAt time.Time // zero while the process runs
	stage    stage
}

// stage is the progress of a stop request.
type stage uint8

const (
	running   stage = iota
	delayed         // waiting for the stop delay
	signalled       // stop signal sent, waiting for the grace period
	killed
)

// begin locks the task, starts its process and writes run.json.
func (sh *shim) begin() startReport {
	already, err := sh.acquireLock()
	if already || err != nil {
		return reportOf(runRecord{}, already, err)
	}
	var run runRecord
	if err := sh.prepare(&run); err != nil {
		return reportOf(run, false, err)
	}
	// Write run.json before forking, so that no process exists without a record of its shim.
	err = sh.config.Directory.write(runFile, run)
	if err == nil {
		err = sh.start()
	}
	if err != nil {
		return reportOf(run, false, errors.Join(err, sh.undo()))
	}
	if run.Process, err = identityOf(sh.pid); err == nil {
		err = sh.config.Directory.write(runFile, run)
	}
	if err != nil {
		return reportOf(run, false, errors.Join(err, killTree(sh.reaped), sh.undo()))
	}
	return reportOf(run, false, nil)
}

func reportOf(run runRecord, already bool, err error) startReport {
	r := startReport{Run: run, Already: already}
	if err != nil {
		r.Error = err.Error()
	}
	return r
}

// acquireLock ensures that a task is started at most once.
func (sh *shim) acquireLock() (already bool, err error) {
	lock, err := os.OpenFile(sh.config.Directory.path(lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return false, err
	}
	sh.lock = lock
	err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	return sh.config.Directory.read(runFile, &runRecord{})
}

func (sh *shim) prepare(run *runRecord) error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("become a subreaper: %w", err)
	}
	// Otherwise ps and top show "exe".
	_ = os.WriteFile("/proc/self/comm", []byte(shimName), 0)
	var err error
	if run.Boot, err = bootID(); err != nil {
		return err
	}
	run.Shim, err = identityOf(os.Getpid())
	return err
}

// start starts the process, in its cgroups.
func (sh *shim) start() error {
	fds, err := sh.openStreams()
	var files []uintptr
	for _, fd := range fds {
		defer func() { _ = unix.Close(fd) }()
		files = append(files, uintptr(fd))
	}
	if err != nil {
		return err
	}
	if sh.config.Streams.Terminal {
		files = slices.Repeat(files, 3)
	}
	// Opening /dev/stdout and the like checks the owner.
	for n, fd := range files {
		isNull := n == 0 && !sh.config.Streams.Input
		if user := sh.config.User; user != nil && !isNull {
			if err := unix.Fchown(int(fd), int(user.UID), int(user.GID)); err != nil {
				return fmt.Errorf("give the task's user access to its standard streams: %w", err)
			}
		}
	}
	groups := sh.config.Holdings.Cgroups
	if err := enterCgroups(groups); err != nil {
		return errors.Join(fmt.Errorf("enter the cgroup of the task: %w", err), leaveCgroups(groups))
	}
	pid, err := syscall.ForkExec(sh.config.Path, sh.config.Args, &syscall.ProcAttr{
		Dir:   sh.config.Dir,
		Env:   sh.config.Env,
		Files: files,
		Sys: &syscall.SysProcAttr{
			Setsid:     true,
			Setctty:    sh.config.Streams.Terminal,
			Credential: sh.config.User.credential(),
			Pdeathsig:  syscall.SIGKILL,
		},
	})
	if left := leaveCgroups(groups); left != nil {
		fmt.Fprintln(os.Stderr, "leave the cgroup of the task:", left)
	}
	if err != nil {
		return startError(sh.config, err)
	}
	sh.pid = pid
	return nil
}

// pipe returns a pipe with a non-blocking read end for the runtime poller, and a blocking write
// end for the task.
func pipe() (read *os.File, write int, err error) {
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_CLOEXEC); err != nil {
		return nil, 0, err
	}
	if err := unix.SetNonblock(fds[0], true); err != nil {
		return nil, 0, errors.Join(err, unix.Close(fds[0]), unix.Close(fds[1]))
	}
	return os.NewFile(uintptr(fds[0]), "pipe"), fds[1], nil
}

func startError(config shimConfig, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("start %s in %s: %w; the program, its interpreter or the directory does not exist", config.Path, config.Dir, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("start %s in %s: %w; the task's user needs permission to execute the program and enter the directory", config.Path, config.Dir, err)
	case errors.Is(err, syscall.ENOEXEC):
		return fmt.Errorf("start %s: %w; it is not a binary for this platform, or is a script without a first line such as #!/bin/sh", config.Path, err)
	}
	return fmt.Errorf("start %s: %w", config.Path, err)
}

// undo rolls back a failed start.
func (sh *shim) undo() error {
	sh.drain()
	return os.Remove(sh.config.Directory.path(runFile))
}

// watch handles stop requests until the process exits. During a graceful stop the rest of its
// process group gets the full grace period, because a shell often exits before its children.
func (sh *shim) watch(children, requests <-chan os.Signal) {
	var timer <-chan time.Time
	for sh.reap(); !sh.finished(); sh.reap() {
		select {
		case <-children:
		case request := <-requests:
			switch {
			case request == signalKill:
				sh.kill()
			case request == signalStop && sh.stage == running:
				sh.stage = delayed
				timer = time.After(sh.config.StopDelay)
			}
		case <-timer:
			if sh.stage == delayed {
				sh.stage = signalled
				sh.signal(sh.config.StopSignal)
				timer = time.After(sh.config.StopGrace)
			} else {
				sh.kill()
			}
		}
	}
}

func (sh *shim) finished() bool {
	return !sh.exitedAt.IsZero() && (sh.stage != signalled || errors.Is(unix.Kill(-sh.pid, 0), unix.ESRCH))
}

func (sh *shim) kill() {
	sh.stage = killed
	sh.signal(syscall.SIGKILL)
}

// signal signals the process group, unless its leader has been reaped and the ID may be reused.
func (sh *shim) signal(s syscall.Signal) {
	if sh.exitedAt.IsZero() {
		_ = unix.Kill(-sh.pid, s)
	}
}

// reap reaps all exited children.
func (sh *shim) reap() {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WNOHANG, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil || pid <= 0:
			return
		default:
			sh.reaped(pid, status)
		}
	}
}

func (sh *shim) reaped(pid int, status unix.WaitStatus) {
	if pid == sh.pid {
		sh.status, sh.exitedAt = status, time.Now()
	}
}

// finish kills the remaining descendants, releases resources and writes exit.json.
func (sh *shim) finish(requests <-chan os.Signal) error {
	errs := []error{killTree(sh.reaped)}
	sh.drain()
	exit := exitOf(sh.status)
	exit.Time = sh.exitedAt
	// At shutdown, init signals all processes at once, so the task may exit before watch sees the request.
	exit.Stopped = sh.stage != running || len(requests) > 0
	if exit.Code != 0 && ranOutOfMemory(sh.config.Holdings.Cgroups) {
		exit.Cause = "out of memory: the task exceeded its memory limit; raise the limit or reduce its usage"
	}
	errs = append(errs, sh.config.Holdings.release(), sh.config.Directory.write(exitFile, exit))
	return errors.Join(errs...)
}

func exitOf(status unix.WaitStatus) exitRecord {
	if status.Signaled() {
		return exitRecord{
			Code:  128 + int(status.Signal()),
			Cause: fmt.Sprintf("killed by %s", unix.SignalName(status.Signal())),
		}
	}
	return exitRecord{Code: status.ExitStatus()}
}

// drain reads the remaining output. The deadline covers a write end that was passed to a process
// outside the task.
func (sh *shim) drain() {
	for _, pipe := range sh.pipe {
		_ = pipe.SetReadDeadline(time.Now().Add(time.Second))
	}
	sh.copy.Wait()
	for _, pipe := range sh.pipe {
		_ = pipe.Close()
	}
	sh.logs.close()
}
