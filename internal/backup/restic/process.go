package restic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/sys/backoff"
	"skep/internal/sys/oomscore"
)

const (
	// CacheName is the directory for restic's cache in the state directory of swarmd.
	CacheName = "backup-cache"
	// exitPatience is how long an interrupted restic may take to remove its lock.
	exitPatience = 10 * time.Second
	// A command waits for another restic's lock for lockPatience. A scheduled run waits for unattendedPatience,
	// which exceeds the 30 minutes after which restic regards the lock of another machine as stale.
	lockPatience, unattendedPatience = 20 * time.Second, 35 * time.Minute
)

// Repository runs restic for one repository.
type Repository struct {
	// Its SshHosts are filled in by the first connection if they are empty.
	*skep.BackupRepository
	// CacheDir may be empty, for no cache.
	CacheDir string
	// OnDamage, if set, receives each [ErrDamaged], also that of a call which succeeds without the damaged file.
	OnDamage func(context.Context, error)
	// stallLimit, if set, replaces StallLimit.
	stallLimit time.Duration
}

// call is one run of the program.
type call struct {
	args   []string
	dir    string
	stdin  *os.File
	stdout io.Writer
	// awaitsInput, if set, reports whether stdin has nothing for restic to read.
	awaitsInput func() bool
	// confine, if set, is a path that restic sees read-only, and below which it cannot follow links.
	confine string
	// urgent keeps the normal priority.
	urgent bool
	// strict stops restic at the first read that fails. A repair would take that file for a lost one.
	strict bool
	// reportsStatus has a backup print its progress, even with --quiet.
	reportsStatus bool
}

// output runs restic and returns what it prints.
func (r Repository) output(ctx context.Context, args ...string) ([]byte, error) {
	var out bytes.Buffer
	err := r.whenUnlocked(ctx, func() error {
		out.Reset()
		return r.run(ctx, call{args: args, stdout: &out})
	})
	return out.Bytes(), err
}

// whenUnlocked repeats an attempt while other processes' locks are in its way, and removes the locks that are stale.
func (r Repository) whenUnlocked(ctx context.Context, attempt func() error) error {
	began, retry := time.Now(), backoff.Backoff{Initial: 100 * time.Millisecond, Max: lockPatience / 2}
	patience := lockPatience
	if r.Unattended {
		patience = unattendedPatience
	}
	for {
		err := attempt()
		locked, raced := errors.Is(err, errLocked), errors.Is(err, errLockVanished)
		if !locked && !raced || time.Since(began) > patience {
			return err
		}
		if locked {
			if err := r.RemoveStaleLocks(ctx); err != nil {
				return err
			}
		}
		if retry.Wait(ctx) != nil {
			return err
		}
	}
}

// run runs restic. A cache that a power cut or a full disk has made unusable does not fail the call.
func (r Repository) run(ctx context.Context, c call) error {
	c.urgent = c.urgent || r.GetUrgent()
	err := r.runOnce(ctx, c)
	if errors.Is(err, errCacheUnusable) {
		r.repairCache()
		r.CacheDir = ""
		return r.runOnce(ctx, c)
	}
	return err
}

// repairCache removes the version files, which restic does not sync. Its next call writes them again.
func (r Repository) repairCache() {
	caches, _ := os.ReadDir(r.CacheDir) // after any error, later calls also run without the cache
	for _, cache := range caches {
		_ = os.Remove(filepath.Join(r.CacheDir, cache.Name(), "version"))
	}
}

func (r Repository) runOnce(ctx context.Context, c call) error {
	program, err := findProgram()
	if err == nil && c.args[0] == "init" {
		err = program.checkVersion(ctx)
	}
	if err != nil {
		return err
	}
	options := []string{"--no-cache"}
	if r.CacheDir != "" {
		options = []string{"--cache-dir", r.CacheDir}
	}
	if files := r.Env[certificatesName]; files != "" { // restic reads the variable only since 0.16
		options = append(options, "--cacert", files)
	}
	if r.SshKey != "" {
		ssh, finish, err := r.sshCommand()
		if err != nil {
			return err
		}
		defer finish()
		options = append(options, "-o", "sftp.command="+ssh)
	}
	work, limit := &activity{awaitsInput: c.awaitsInput}, cmp.Or(r.stallLimit, StallLimit)
	running, giveUp := WhileProgressing(ctx, limit, work.progressed)
	defer giveUp()
	messages := messageLog{giveUp: giveUp, reads: readLog{strict: c.strict}, storage: storageLog{tagging: c.args[0] == "tag"}}
	cmd := exec.CommandContext(running, program.path, append(options, c.args...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, c.stdout, &messages
	if c.stdin != nil {
		cmd.Stdin = c.stdin
	}
	cmd.Env = r.environment()
	if c.reportsStatus {
		cmd.Env = append(cmd.Env, "RESTIC_PROGRESS_FPS=2")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGINT, Setsid: true}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, exitPatience
	err = onOwnThread(func() error {
		if err := prepareThread(c); err != nil {
			return err
		}
		if err := cmd.Start(); err != nil {
			return err
		}
		work.pid.Store(int64(cmd.Process.Pid))
		oomscore.Unprotect(cmd.Process.Pid)
		if !c.urgent {
			lowerGroup(cmd.Process.Pid)
			lowerProcess(running, cmd.Process.Pid)
		}
		return cmd.Wait()
	})
	stalled := err != nil && errors.Is(context.Cause(running), ErrStalled)
	crashed := cmd.ProcessState.ExitCode() == exitCrashed
	interrupted := ctx.Err() != nil || stalled || crashed
	if interrupted && cmd.Process != nil && c.args[0] != "unlock" {
		r.unlockAfterInterrupt(ctx)
	}
	unread := messages.readFailure(r.BackupRepository)
	if r.OnDamage != nil && errors.Is(unread, ErrDamaged) {
		r.OnDamage(ctx, unread)
	}
	if stalled && unread != nil {
		return fmt.Errorf("restic has made %w for %v: %w", ErrStalled, limit, unread)
	}
	if stalled {
		return fmt.Errorf("restic has made %w for %v: check that the storage of the repository answers", ErrStalled, limit)
	}
	return r.result(ctx, program, c, &messages, err)
}

// result returns the error of a call, given the error of its process.
func (r Repository) result(ctx context.Context, p program, c call, messages *messageLog, err error) error {
	if exit, exited := errors.AsType[*exec.ExitError](err); exited {
		if messages.cacheUnusable && p.exitsWithoutCache(ctx) {
			return errCacheUnusable
		}
		undeleted := c.args[0] == "forget" && exit.ExitCode() == exitUndeleted
		if !undeleted || ctx.Err() != nil {
			if err := p.checkVersion(ctx); err != nil {
				return err
			}
			failure := messages.failure(r.BackupRepository, exit.ExitCode(), ctx.Err())
			interrupted := exit.ExitCode() != exitFailed || ctx.Err() != nil
			if interrupted {
				return failure // restic then also fails to load an intact snapshot
			}
			return messages.reads.markUnloadable(failure)
		}
		err = nil // the messages tell whether the snapshot was already gone, as with versions that exit with 0
	}
	if messages.storage.failed() || messages.reads.incomplete() {
		return messages.failure(r.BackupRepository, 0, ctx.Err())
	}
	return err
}

func (r Repository) environment() []string {
	env := []string{"PATH=" + os.Getenv("PATH"), "RESTIC_REPOSITORY=" + r.Location, "RESTIC_PASSWORD=" + r.Password}
	for name, value := range r.Env {
		if name == packSizeName && !packSize.MatchString(value) {
			continue // see ValidateNew
		}
		env = append(env, name+"="+value)
	}
	return env
}

// unlockAfterInterrupt removes the lock that restic leaves if it is interrupted while it takes one or while its
// connection hangs, is killed or crashes. Only this machine can tell at once that the lock is stale, and after a move it may
// never use the repository again.
func (r Repository) unlockAfterInterrupt(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), exitPatience)
	defer cancel()
	r.stallLimit = exitPatience
	_ = r.run(ctx, call{args: []string{"unlock"}, urgent: true}) // otherwise the lock expires
}

// onOwnThread calls f on a thread that ends afterwards, so f may change what a child process inherits from it.
func onOwnThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // the main thread never ends, and stands for the process in /proc
			defer runtime.UnlockOSThread()
			result <- onOwnThread(f)
			return
		}
		result <- f()
	}()
	return <-result
}

func prepareThread(c call) error {
	if c.confine == "" {
		return nil
	}
	if err := confine(c.confine); err != nil {
		return fmt.Errorf("confine restic to %s: %w; swarmd must run as root", c.confine, err)
	}
	return nil
}

// confine gives the thread a private view of path. restic opens files by their paths, and a container could
// otherwise replace a directory with a link to the host's files while it is being read.
func confine(path string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return err
	}
	if err := unix.Mount(path, path, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	attributes := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSYMFOLLOW}
	if unix.MountSetattr(unix.AT_FDCWD, path, unix.AT_RECURSIVE, attributes) == nil {
		return nil
	}
	// Before Linux 5.14, the flags can be set for one mount at a time.
	return unix.Mount("", path, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|unix.MS_NOSYMFOLLOW, "")
}

// sshCommand returns the command with which restic reaches an SFTP server. It is valid until finish is called.
func (r Repository) sshCommand() (command string, finish func(), _ error) {
	target, port, err := sshServer(r.Location)
	if err != nil {
		return "", nil, err
	}
	key, keyPath, err := memoryFile(r.SshKey)
	if err != nil {
		return "", nil, err
	}
	hosts, hostsPath, err := memoryFile(r.SshHosts)
	if err != nil {
		return "", nil, errors.Join(err, key.Close())
	}
	checking := "yes"
	if r.SshHosts == "" {
		checking = "accept-new"
	}
	command = fmt.Sprintf("ssh -F /dev/null -o BatchMode=yes -o IdentitiesOnly=yes -o LogLevel=ERROR -o UpdateHostKeys=no "+
		"-o ConnectTimeout=30 -o ServerAliveInterval=30 -o ServerAliveCountMax=10 -o StrictHostKeyChecking=%s "+
		"-o GlobalKnownHostsFile=/dev/null -o UserKnownHostsFile=%s -i %s -p %s %s -s sftp",
		checking, hostsPath, keyPath, port, target)
	return command, func() {
		defer key.Close()
		defer hosts.Close()
		if r.SshHosts == "" {
			accepted, _ := os.ReadFile(hostsPath) // it stays empty if there was no connection
			r.SshHosts = string(accepted)
		}
	}, nil
}

// memoryFile returns a file that exists only while it is open, and a path by which a child process can open it.
func memoryFile(content string) (_ *os.File, path string, _ error) {
	self, err := os.Readlink("/proc/self")
	if err != nil {
		return nil, "", err
	}
	fd, err := unix.MemfdCreate("ssh", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, "", err
	}
	f := os.NewFile(uintptr(fd), "ssh")
	if _, err := f.WriteString(content); err != nil || f.Chmod(0o600) != nil {
		return nil, "", errors.Join(errors.New("cannot keep the ssh key in memory"), err, f.Close())
	}
	return f, fmt.Sprintf("/proc/%s/fd/%d", self, fd), nil
}
