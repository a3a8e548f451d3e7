package enginestop

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"skep/agent"
)

// ErrBusy is the error of [ReadTasks] if the engine has not stopped writing to its database.
var ErrBusy = errors.New("the file keeps changing")

// TasksFile returns the path of the engine's database of tasks.
func TasksFile(dataDir string) string { return filepath.Join(dataDir, "swarm", "worker", "tasks.db") }

// ReadTasks returns the tasks of the engine with the given data directory, by ID. The engine has locked its database,
// so this opens a copy. That is kept in memory, because the disk may be full.
func ReadTasks(dataDir string) (map[string]agent.Record, error) {
	data, err := readAtRest(TasksFile(dataDir))
	if err != nil {
		return nil, err
	}
	fd, err := unix.MemfdCreate("tasks.db", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	file := os.NewFile(uintptr(fd), fmt.Sprintf("/proc/self/fd/%d", fd))
	defer file.Close()
	if _, err := file.Write(data); err != nil {
		return nil, err
	}
	db, err := agent.OpenBolt(file.Name())
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	records, err := db.Load()
	tasks := map[string]agent.Record{}
	for _, r := range records {
		tasks[r.ID] = r
	}
	return tasks, err
}

// readAtRest reads a file until two readings agree, so that the result is what the file held at one moment.
func readAtRest(path string) ([]byte, error) {
	const attempts = 100
	var previous []byte
	for range attempts {
		data, err := os.ReadFile(path)
		if err != nil || bytes.Equal(data, previous) {
			return data, err
		}
		previous = data
	}
	return nil, fmt.Errorf("%s: %w", path, ErrBusy)
}
