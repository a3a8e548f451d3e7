package backupnode

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/state"
	"skep/internal/sys/mounttable"
	"skep/internal/testing/testhost"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	must(t, errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)))
}

func read(file string) string {
	text, _ := os.ReadFile(file)
	return string(text)
}

// nextTick returns a time after the status times of all files so far, and not after those of later changes.
func nextTick(t *testing.T) time.Time {
	t.Helper()
	file := filepath.Join(t.TempDir(), "clock")
	stamp := func() time.Time {
		var stat unix.Stat_t
		write(t, file, "x")
		must(t, unix.Stat(file, &stat))
		return time.Unix(stat.Ctim.Unix())
	}
	for first := stamp(); ; {
		if now := stamp(); now.After(first) {
			return now
		}
	}
}

func TestEveryKindOfChangeIsNoticed(t *testing.T) {
	for name, change := range map[string]func(dir string) error{
		"write with the old time": func(dir string) error {
			info, err := os.Stat(dir + "/sub/file")
			return errors.Join(err, os.WriteFile(dir+"/sub/file", []byte("new"), 0), os.Chtimes(dir+"/sub/file", info.ModTime(), info.ModTime()))
		},
		"delete": func(dir string) error { return os.Remove(dir + "/sub/file") },
		"rename": func(dir string) error { return os.Rename(dir+"/sub/file", dir+"/sub/other") },
		"chmod":  func(dir string) error { return os.Chmod(dir, 0o711) },
	} {
		dir, outside := t.TempDir(), t.TempDir()
		write(t, dir+"/sub/file", "old")
		must(t, os.Symlink(outside, dir+"/link"))
		began := nextTick(t)
		if write(t, outside+"/file", "new"); changedSince(t.Context(), dir, began) {
			t.Errorf("%s: a change behind a link counts", name)
		}
		if must(t, change(dir)); !changedSince(t.Context(), dir, began) {
			t.Errorf("%s is not noticed", name)
		}
	}
}

func TestOnlyChangedFilesAreMarked(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/quiet", "x")
	began := nextTick(t)
	write(t, dir+"/busy", "x")
	before, err := os.Stat(dir + "/busy")
	must(t, err)
	paused := nextTick(t)
	must(t, markChanged(t.Context(), dir, began))
	after, err := os.Stat(dir + "/busy")
	must(t, err)
	if !changedSince(t.Context(), dir+"/busy", paused) || changedSince(t.Context(), dir+"/quiet", began) || !after.ModTime().Equal(before.ModTime()) {
		t.Error("want a new status time for the changed file, and no other change")
	}
}

func TestWriteDuringThePauseIsNoticed(t *testing.T) {
	if os.Geteuid() != 0 {
		testhost.Lacks(t, "root")
	}
	for meanwhile, want := range map[string]bool{"": true, "echo bye >>$DATA": false} {
		dir := t.TempDir()
		write(t, dir+"/data/file", "x")
		// restic sees the data read-only, so this one writes through the view of the test.
		script := "#!/bin/sh\n[ $1 = version ] && exec echo restic 0.18.1\nDATA=/proc/$PPID/root" + dir + "/data/file\nsleep 0.05\n" + meanwhile +
			"\necho '{\"message_type\":\"summary\",\"snapshot_id\":\"2\"}'\n"
		must(t, os.WriteFile(dir+"/restic", []byte(script), 0o755))
		t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
		repository := restic.Repository{BackupRepository: &skep.BackupRepository{}}
		passes, steady := readAgain(t.Context(), repository, []*piece{{path: dir + "/data"}})
		if must(t, passes[0].err); steady != want {
			t.Errorf("%q: got steady %t", meanwhile, steady)
		}
	}
}

func TestMountBehindALinkIsNotTakenForSaved(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/real/inner/file", "x")
	write(t, dir+"/disk/file", "x")
	must(t, errors.Join(os.Symlink("real", dir+"/app"), os.Symlink("inner", dir+"/real/near"), os.Symlink("../disk", dir+"/real/far")))
	for source, want := range map[string]string{"/app": "", "/app/inner": "", "/app/near": "", "/disk": "", "/app/far": dir + "/disk"} {
		mounts := []container.MountPoint{{Type: mount.TypeBind, Source: dir + source, RW: true}}
		if _, got := linkedOut(mounts, dir+"/app", dir+"/real"); got != want {
			t.Errorf("%s: got %q, want %q", source, got, want)
		}
	}
}

func TestCommandFailsIfAPartOfItsPipelineDoes(t *testing.T) {
	for command, want := range map[string]string{
		"echo 'a  b' | cat": "a  b\n", "false || echo dump": "dump\n", "(echo half; exit 4) | cat": "", "no-such-dump|cat; exit $?": "",
		"sh -c '(echo half; exit 4) | cat'": "", `A=b env sh -e -c "echo \$A \$1 | cat" name c`: "b c\n", `echo "sh -c x" | cat`: "sh -c x\n",
		`["sh", "-c", "(echo half; exit 4) | cat"]`: "", `["env", "sh", "-ec", "echo $0 $1 | cat", "a", "b"]`: "a b\n",
		`["echo", "-U", "dash", "-c", "a|b"]`: "-U dash -c a|b\n",
	} {
		argv := failingAsAWhole(state.BackupCommand(map[string]string{state.BackupCommandLabel: command}))
		out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).Output()
		if (err != nil) != (want == "") || err == nil && string(out) != want {
			t.Errorf("%s: got %q, %v", command, out, err)
		}
	}
}

// fetchedStage returns a verified stage with a folder, and the place for that.
func fetchedStage(t *testing.T) (s stage, target string) {
	t.Helper()
	dir := t.TempDir()
	s = stage{dir: dir + "/stage", keepAt: dir + "/kept"}
	must(t, s.reset())
	write(t, s.fetched()+"/_data/file", "restored")
	must(t, s.adopt(true))
	return s, dir + "/data"
}

func TestStageNeverLosesTheReplacedData(t *testing.T) {
	for name, c := range map[string]struct {
		before            string
		swaps             int
		want, wantReplace string
	}{
		"given up":              {"live", 0, "live", ""},
		"exchanged":             {"live", 1, "restored", "live"},
		"taken back":            {"live", 2, "live", ""},
		"missing":               {"", 1, "restored", ""},
		"missing and then back": {"", 2, "", ""},
	} {
		s, target := fetchedStage(t)
		if c.before != "" {
			write(t, target+"/file", c.before)
		}
		for range c.swaps {
			must(t, s.swap(target))
		}
		for range 2 { // the leader may ask again
			kept, err := s.remove()
			got, replaced := read(target+"/file"), read(s.keepAt+"/file")
			if err != nil || got != c.want || replaced != c.wantReplace || kept != (replaced != "") || hasData(s.dir) {
				t.Errorf("%s: got %q, replaced %q, kept %t, %v", name, got, replaced, kept, err)
			}
		}
	}
}

func TestLoneFileReplacesAFileAndGoesIntoAVolume(t *testing.T) {
	for forVolume, below := range map[bool]string{false: "", true: "/output"} {
		dir := t.TempDir()
		s := stage{dir: dir + "/stage"}
		must(t, s.reset())
		write(t, s.fetched()+"/output", "dump")
		must(t, errors.Join(s.adopt(forVolume), s.swap(dir+"/target")))
		if got := read(dir + "/target" + below); got != "dump" {
			t.Errorf("for a volume %t: got %q", forVolume, got)
		}
	}
}

func TestRefusedRestoreLeavesItsStageAlone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, target := stage{dir: dir + "/stage"}, dir+"/data"
	write(t, s.fetched()+"/file", "fetched")
	err := s.prepare(mounttable.Table{{Point: target + "/disk"}}, &skep.NodeData{Path: target}, target)
	if got := read(s.fetched() + "/file"); err == nil || got != "fetched" {
		t.Errorf("got %v, and the stage has %q", err, got)
	}
}
