package restic

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
)

func TestBrokenCacheAndInvalidPackSizeFailNoBackup(t *testing.T) {
	t.Parallel()
	r, ctx := newRepository(t, t.TempDir()), t.Context()
	r.CacheDir = t.TempDir()
	r.Env = map[string]string{"RESTIC_PACK_SIZE": "64M"}
	id, err := r.Probe(ctx)
	must(t, err)
	must(t, os.Truncate(filepath.Join(r.CacheDir, id, "version"), 0)) // restic does not sync this file
	saved, err := saveText(t, r, Subject{DataID: "A"}, "rows")
	must(t, err)
	var got strings.Builder
	must(t, r.Dump(ctx, saved.ID, OutputFile, &got))
	if got.String() != "rows" {
		t.Errorf("got %q", got.String())
	}
}

func TestBrokenCacheIsRepaired(t *testing.T) {
	fakeProgram(t, "0.19.1", `[ "$1" = --no-cache ] || { echo 'unable to open cache: readVersion' >&2; exit 1; }`)
	r := Repository{BackupRepository: &skep.BackupRepository{}, CacheDir: t.TempDir()}
	version := filepath.Join(r.CacheDir, "aa", "version")
	must(t, os.Mkdir(filepath.Dir(version), 0o700))
	must(t, os.WriteFile(version, nil, 0o600))
	must(t, r.Dump(t.Context(), "aa", OutputFile, io.Discard))
	if _, err := os.Stat(version); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the empty version file was not removed: %v", err)
	}
}

// A version that goes on without its cache may have read a part of its input before it fails.
func TestCallIsRepeatedOnlyIfTheCacheHasEndedIt(t *testing.T) {
	for version, repeated := range map[string]bool{"0.18.1": false, "0.19.1": true} {
		fakeProgram(t, version, `[ "$1" = --no-cache ] || { echo 'unable to open cache: readVersion' >&2; exit 1; }`)
		r := Repository{BackupRepository: &skep.BackupRepository{}, CacheDir: "cache"}
		if err := r.Dump(t.Context(), "aa", OutputFile, io.Discard); (err == nil) != repeated {
			t.Errorf("%s: got %v", version, err)
		}
	}
}

func TestInvalidPackSizeIsRejectedWhenNewAndIgnoredWhenStored(t *testing.T) {
	t.Parallel()
	for size, valid := range map[string]bool{"": true, "64": true, "64M": false, "-1": false} {
		settings := &skep.BackupRepository{Location: "/mnt/backups", Password: "p", Env: map[string]string{packSizeName: size}}
		must(t, Validate(settings))
		if err := ValidateNew(settings); (err == nil) != valid {
			t.Errorf("%q as a new setting: got %v", size, err)
		}
		env := Repository{BackupRepository: settings}.environment()
		if slices.Contains(env, packSizeName+"="+size) != valid {
			t.Errorf("%q as a stored setting: got %v", size, env)
		}
	}
}

// The valid modes depend on restic's version.
func TestCompressionIsLeftForResticToCheck(t *testing.T) {
	t.Parallel()
	r := Repository{BackupRepository: &skep.BackupRepository{Env: map[string]string{"RESTIC_COMPRESSION": "high"}}}
	if env := r.environment(); !slices.Contains(env, "RESTIC_COMPRESSION=high") {
		t.Errorf("got %v", env)
	}
}

func TestInvalidCompressionNamesTheEnvFile(t *testing.T) {
	fakeProgram(t, "0.19.1", `echo 'Fatal: invalid value for RESTIC_COMPRESSION "high": invalid compression mode "high"' >&2; exit 1`)
	r := Repository{BackupRepository: &skep.BackupRepository{Env: map[string]string{"RESTIC_COMPRESSION": "high"}}}
	_, err := r.Probe(t.Context())
	if !errors.Is(err, ErrInvalidSetting) || !strings.Contains(err.Error(), "RESTIC_COMPRESSION") || !strings.Contains(err.Error(), "env file") {
		t.Errorf("got %v", err)
	}
}

func TestForgetHasOneResultWithEitherExitStatus(t *testing.T) {
	for version, status := range map[string]string{"0.18.1": "0", "0.19.1": "3"} {
		for cause, want := range map[string]string{
			refusedByServer:                     ErrAppendOnly.Error(),
			"failed: connection reset":          "restic: Remove",
			"failed: no such file or directory": "",
		} {
			fakeProgram(t, version, "echo 'Remove(<snapshot/aa>) "+cause+"' >&2; exit "+status)
			err := Repository{BackupRepository: &skep.BackupRepository{}}.Forget(t.Context(), []string{"aa"})
			if (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
				t.Errorf("%s, %s: got %v, want %q", version, cause, err, want)
			}
		}
	}
}

func TestCrashedProgramLeavesNoLock(t *testing.T) {
	dir := fakeProgram(t, "0.19.1", `if [ "$2" = unlock ]; then exec rm lock; fi; : >lock; exit 2`)
	err := Repository{BackupRepository: &skep.BackupRepository{}}.Forget(t.Context(), []string{"aa"})
	if _, missing := os.Stat(dir + "/lock"); err == nil || missing == nil {
		t.Errorf("got %v, and the lock is left: %t", err, missing == nil)
	}
}

func TestUnreadableAttributeFailsNoBackup(t *testing.T) {
	t.Parallel()
	const (
		attribute = `{"error":{"message":"can not obtain extended attribute user.x for a: permission denied\n"},"item":"a"}` + "\n"
		gone      = `{"error":{"message":"open b: no such file or directory"},"item":"/b"}` + "\n"
		bad       = `{"error":{"message":"read b: input/output error"},"item":"/b"}` + "\n"
	)
	long := strings.Replace(bad, "/b", strings.Repeat("/b", maxLine), 1)
	for stderr, want := range map[string]error{
		attribute: nil, attribute + gone: ErrVanished, attribute + bad: ErrUnreadable,
		attribute + long: ErrUnreadable, gone + long: ErrUnreadable,
	} {
		var m messageLog
		_, _ = io.WriteString(&m, stderr)
		if got := m.failure(&skep.BackupRepository{}, exitIncomplete, nil); !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", stderr, got, want)
		}
	}
}

func TestSizeAfterALineOfProgress(t *testing.T) {
	fakeProgram(t, "0.19.0", `echo '[0:00] 100.00%  1 / 1 snapshots, 9 B'; echo '{"total_size":9}'`)
	size, err := Repository{BackupRepository: &skep.BackupRepository{}}.Size(t.Context(), "aa")
	if size != 9 || err != nil {
		t.Errorf("got %d, %v", size, err)
	}
}
