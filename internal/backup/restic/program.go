package restic

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const (
	// bundledPath is where the package, the archive and make put the pinned restic, seen from swarmd's directory.
	bundledPath = "../libexec/skep/restic"
	// oldestMinor is that of the first version with the current repository format.
	oldestMinor = 14
	// strictCacheMinor is that of the first version that exits if it cannot open its cache.
	strictCacheMinor = 19
	// certificatesName is the variable with the files of additional CAs.
	certificatesName = "RESTIC_CACERT"
	installAdvice    = "install Skep there from its package, from its archive or with 'make install', which include restic"
)

// program is an installed restic.
type program struct {
	path string
	// bundled is set if it came with swarmd.
	bundled bool
}

// findProgram returns the restic that came with swarmd, or else the system's.
func findProgram() (program, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), bundledPath)); err == nil {
			return program{path: path, bundled: true}, nil
		}
	}
	path, err := exec.LookPath("restic")
	if err != nil {
		return program{}, errors.New("restic is not installed: " + installAdvice)
	}
	return program{path: path}, nil
}

// checkVersion refuses a restic that cannot open the repositories of later ones. To save a process per call, it is asked
// only before it creates a repository, and after it has failed.
func (p program) checkVersion(ctx context.Context) error {
	if p.bundled {
		return nil
	}
	if minor, known := p.minorVersion(ctx); known && minor < oldestMinor {
		return fmt.Errorf("%s is version 0.%d, and backups need 0.%d or later: %s", p.path, minor, oldestMinor, installAdvice)
	}
	return nil
}

// minorVersion returns N if the program says that its version is 0.N.
func (p program) minorVersion(ctx context.Context) (minor int, known bool) {
	out, err := exec.CommandContext(ctx, p.path, "version").Output()
	if err == nil {
		_, err = fmt.Sscanf(string(out), "restic 0.%d", &minor)
	}
	return minor, err == nil
}

// exitsWithoutCache reports whether a cache that cannot be opened ends the program before it reads or writes any data.
// Earlier versions go on without the cache.
func (p program) exitsWithoutCache(ctx context.Context) bool {
	minor, known := p.minorVersion(ctx)
	return known && minor >= strictCacheMinor
}
