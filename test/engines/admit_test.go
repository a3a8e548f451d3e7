package engines

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// childVariable tells a copy of the test program that it runs for the test that started it.
const childVariable = "SKEP_ADMIT_CHILD"

// childCommand runs the test again in another process, with the budget and the passes in dir.
func childCommand(t *testing.T, dir string) *exec.Cmd {
	c := exec.CommandContext(t.Context(), must(os.Executable()), "-test.v", "-test.run=^"+t.Name()+"$")
	c.Env = append(os.Environ(), childVariable+"=1", "TMPDIR="+dir, passedVariable+"="+filepath.Join(dir, "passed"))
	return c
}

func dirWithPasses(t *testing.T, passes string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "passed"), []byte(passes), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestAdmitRecordsOnlyPasses(t *testing.T) {
	t.Parallel()
	endAfterHang(t)
	if os.Getenv(childVariable) != "" {
		run := func(name string, body func(t *testing.T)) {
			t.Run(name, func(t *testing.T) {
				Admit(t, 1)
				body(t)
			})
		}
		run("passed-before", func(*testing.T) { panic("repeated") })
		run("passed", func(*testing.T) {})
		run("failed", (*testing.T).Fail)
		run("failed-in-cleanup", func(t *testing.T) { t.Cleanup(t.Fail) })
		run("skipped", (*testing.T).SkipNow)
		run("panicked", func(*testing.T) { panic("last") })
		return
	}
	earlier := t.Name() + "/passed-before\n"
	dir := dirWithPasses(t, earlier)
	out, _ := childCommand(t, dir).CombinedOutput() // it fails
	if !strings.Contains(string(out), "panic: last") {
		t.Fatalf("the last test did not run:\n%s", out)
	}
	if got, want := string(must(os.ReadFile(filepath.Join(dir, "passed")))), earlier+t.Name()+"/passed\n"; got != want {
		t.Errorf("recorded %q, want %q", got, want)
	}
}

func TestKilledProcessReturnsItsEngines(t *testing.T) {
	t.Parallel()
	endAfterHang(t)
	b := sharedBudget()
	if os.Getenv(childVariable) != "" {
		Admit(t, b.slots+1)
		fmt.Println("holding")
		io.Copy(io.Discard, os.Stdin)
		return
	}
	dir := dirWithPasses(t, "")
	b.dir = filepath.Join(dir, filepath.Base(b.dir))
	child := childCommand(t, dir)
	defer must(child.StdinPipe()).Close()
	output := bufio.NewScanner(must(child.StdoutPipe()))
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	for output.Text() != "holding" {
		if !output.Scan() {
			t.Fatal("the other process has exited")
		}
	}
	if must(b.lockFreeSlot()) != nil {
		t.Error("a slot is free while another process holds the whole budget")
	}
	child.Process.Kill()
	child.Wait()
	must(b.reserve(b.slots)).release()
	if passed := must(os.ReadFile(filepath.Join(dir, "passed"))); len(passed) > 0 {
		t.Errorf("the killed process has recorded %q", passed)
	}
}

func TestSmallRequestDoesNotOvertakeALargeOne(t *testing.T) {
	t.Parallel()
	endAfterHang(t)
	b := budget{dir: t.TempDir(), slots: 3}
	first := must(b.reserve(2))
	admitted := make(chan reservation)
	go func() { admitted <- must(b.reserve(3)) }()
	if err := eventually(time.Minute, func() error { return someoneQueues(b) }); err != nil {
		t.Fatal(err)
	}
	go func() { admitted <- must(b.reserve(1)) }()
	first.release()
	for _, want := range []int{3, 1} {
		held := <-admitted
		if len(held) != want {
			t.Errorf("a request for %d was admitted, want that for %d", len(held), want)
		}
		held.release()
	}
}

func someoneQueues(b budget) error {
	head, err := b.lock("queue", syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil
	}
	head.Close()
	return errors.New("the queue is empty")
}

func TestEnginesOfAScript(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"exec swarmctl node ls":                   1,
		"exec docker-2 ps":                        2,
		"exec on-3 true\nexec docker-2 ps":        3,
		"exec echo $SOCKET2":                      2,
		"exec echo ${ADDRESS3}":                   3,
		"grep error $LOG2":                        2,
		"engine kill 3":                           3,
		"stdout engine2":                          2,
		"load-postgres 2":                         2,
		"! exec sh swarmd.sh 3 &":                 3,
		"-- a.sh --\ndocker-2 ps":                 2,
		"exec sh pebble.sh 2\nstdout migration-3": 1,
		"exec docker-20.10 version":               1,
	} {
		if got := enginesOf([]byte(text)); got != want {
			t.Errorf("%q gets %d engines, want %d", text, got, want)
		}
	}
}
