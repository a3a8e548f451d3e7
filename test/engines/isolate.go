package engines

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// apart is the environment variable that marks the re-executed test process.
const apart = "SKEP_ENGINES_APART"

// AssumeIPVS makes swarmd report that its machine has IPVS, so that a test has the same result on every kernel. [Isolate]
// adds it to the environment of the tests. A test that builds an environment from nothing must add it too.
const AssumeIPVS = "SKEP_ASSUME_IPVS=1"

// BareTags keeps 'up' from shipping the images that tests import, which stand for those of a registry. It is passed on like [AssumeIPVS].
const BareTags = "SKEP_TEST_BARE_TAGS=localhost:1/"

// Isolate runs tests in a temporary network namespace, with the engine of SKEP_ENGINE, and returns their exit status.
// They get an empty /etc/docker, which all their engines and swarmds share.
func Isolate(tests func() int) int {
	if err := selectEngine(os.Getenv("SKEP_ENGINE")); err != nil {
		fmt.Fprintln(os.Stderr, "SKEP_ENGINE:", err)
		return 1
	}
	if err := errors.Join(Check(), checkSettings()); err != nil {
		fmt.Fprintln(os.Stderr, "engine tests:", err)
		return 1
	}
	if os.Getenv(apart) != "" {
		return tests()
	}
	if err := runApart(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// selectEngine makes the programs in dir, if one is given, replace the installed ones.
func selectEngine(dir string) error {
	if dir == "" {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, "dockerd")); err != nil || !filepath.IsAbs(dir) {
		return fmt.Errorf("%s must be the absolute path of a directory that holds dockerd", dir)
	}
	return os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
}

// runApart re-executes the tests in temporary network and mount namespaces. It also restores SIGINT, which a
// shell ignores in background jobs, and with which scripts stop their programs.
func runApart() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	const hideDockerFolder = `mkdir -p /etc/docker && mount -n -t tmpfs -o mode=755 none /etc/docker && exec "$@"`
	args := []string{"--default-signal=INT", "unshare", "--net", "--mount", "--", "sh", "-c", hideDockerFolder, "sh", self}
	c := exec.Command("env", append(args, os.Args[1:]...)...)
	c.Env = append(os.Environ(), apart+"=1", AssumeIPVS, BareTags)
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	return c.Run()
}
