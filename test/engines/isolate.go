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

// Isolate runs tests in a temporary network namespace, with the engine of SKEP_ENGINE, and returns their exit status.
// They get their own /etc/docker, which all their engines and swarmds share, and trust only their registries' certificate.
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
		if err := writeRegistryCertificate(); err != nil {
			fmt.Fprintln(os.Stderr, "engine tests:", err)
			return 1
		}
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
	const hideFolders = `for dir in /etc/docker /etc/ssl/certs; do
			mkdir -p $dir && mount -n -t tmpfs -o mode=755 none $dir || exit
		done
		exec "$@"`
	args := []string{"--default-signal=INT", "unshare", "--net", "--mount", "--", "sh", "-c", hideFolders, "sh", self}
	c := exec.Command("env", append(args, os.Args[1:]...)...)
	c.Env = append(os.Environ(), apart+"=1")
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	return c.Run()
}
