package oomscore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// maxRounds ends the search in a container whose processes keep resetting their scores.
const maxRounds = 10

// SetForContainer gives a score to the processes of a container that have the default one. Their children inherit it,
// so it searches again only for those that were forked in the meantime.
func SetForContainer(containerID string, score int) error {
	for range maxRounds {
		all, err := procfs.AllProcs()
		if err != nil {
			return err
		}
		changed := false
		for _, p := range all {
			groups, _ := p.Cgroups() // it may have exited
			if !slices.ContainsFunc(groups, func(g procfs.Cgroup) bool { return strings.Contains(g.Path, containerID) }) {
				continue
			}
			replaced, err := replaceDefault(fmt.Sprintf("/proc/%d/oom_score_adj", p.PID), score)
			if err != nil && !hasExited(err) {
				return err
			}
			changed = changed || replaced
		}
		if !changed {
			break
		}
	}
	return nil
}

func replaceDefault(path string, score int) (replaced bool, _ error) {
	current, err := os.ReadFile(path)
	if err != nil || string(current) != "0\n" {
		return false, err
	}
	return true, os.WriteFile(path, []byte(strconv.Itoa(score)), 0o600)
}

func hasExited(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH)
}
