package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// spawnTimeout limits the wait for a shim's startReport.
const spawnTimeout = 30 * time.Second

// spawn starts a shim, passes it the port reservations and a session's descriptors, and returns its report.
func spawn(config shimConfig, taken []reservation, session []*os.File) (startReport, error) {
	stdin, err := newPipe()
	if err != nil {
		return startReport{}, err
	}
	defer stdin.close()
	reportPipe, err := newPipe()
	if err != nil {
		return startReport{}, err
	}
	defer reportPipe.close()
	errorLog, err := os.OpenFile(config.Directory.path(errorFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return startReport{}, err
	}
	defer func() { _ = errorLog.Close() }()

	files := []*os.File{stdin.read, errorLog, errorLog, reportPipe.write}
	for _, r := range taken {
		if r.held != nil {
			files = append(files, r.held)
			config.Reserved++
		}
	}
	shim, err := os.StartProcess("/proc/self/exe", []string{shimName, config.Task}, &os.ProcAttr{
		Dir: "/",
		// Minimize the shim's memory use.
		Env:   []string{"GOMAXPROCS=1", "GOGC=25"},
		Files: append(files, session...),
		Sys:   &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		return startReport{}, fmt.Errorf("start the shim: %w", err)
	}
	// Close the shim's ends, so that its exit causes EOF or EPIPE here.
	_ = stdin.read.Close()
	_ = reportPipe.write.Close()

	deadline := time.Now().Add(spawnTimeout)
	_ = stdin.write.SetWriteDeadline(deadline)
	_ = reportPipe.read.SetReadDeadline(deadline)
	err = json.NewEncoder(stdin.write).Encode(config)
	_ = stdin.write.Close()
	var r startReport
	if err == nil {
		err = json.NewDecoder(reportPipe.read).Decode(&r)
	}
	if err != nil {
		err = errors.Join(fmt.Errorf("no response from the shim: %w", err), shim.Kill())
	}
	if err != nil || r.Already || r.Error != "" {
		_, waited := shim.Wait()
		if err == nil && r.Error != "" {
			err = errors.New(r.Error)
		} else if err != nil {
			err = errors.Join(fmt.Errorf("%w%s", err, shimError(config.Directory)), waited)
		}
		return r, err
	}
	// The caller waits for the shim through a pidfd.
	_ = shim.Release()
	return r, nil
}

// reapChild reaps an exited child process.
func reapChild(pid int) { _, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil) }

// shimError returns the first line of the shim's stderr as an error suffix, or "".
func shimError(dir directory) string {
	data, _ := os.ReadFile(dir.path(errorFile))
	text, _, _ := strings.Cut(string(data), "\n")
	if text == "" {
		return ""
	}
	return ": " + text
}
