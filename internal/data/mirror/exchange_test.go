package mirror

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestTrialTellsAMissingExchangeFromOtherFailures(t *testing.T) {
	t.Parallel()
	for failure, lacksExchange := range map[error]bool{unix.EINVAL: true, unix.EOPNOTSUPP: true, unix.ENOSYS: true, unix.ENOSPC: false, nil: false} {
		stage := t.TempDir()
		err := tryExchange(stage, func(string, string) error { return failure })
		if !errors.Is(err, failure) || errors.Is(err, ErrNoExchange) != lacksExchange {
			t.Errorf("%v: got %v", failure, err)
		}
		if left, _ := os.ReadDir(stage); len(left) > 0 {
			t.Errorf("%v: the trial has left %v", failure, left)
		}
	}
}
