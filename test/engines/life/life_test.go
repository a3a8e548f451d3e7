//go:build slow

package life

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"skep/test/engines"
)

func TestMain(m *testing.M) { os.Exit(engines.Isolate(m.Run)) }

// TestLife shares LIFE_ROUNDS among LIFE_SWARMS swarms, whose seeds count up from LIFE_SEED. The swarms run side by
// side as far as the budget of engines allows, because a round mostly waits.
func TestLife(t *testing.T) {
	seed, rounds, swarms := setting(t, "LIFE_SEED", 1), setting(t, "LIFE_ROUNDS", 100), setting(t, "LIFE_SWARMS", 4)
	bin, err := filepath.Abs(cmp.Or(os.Getenv("SKEP_BIN"), "../../../bin"))
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	for i := range min(swarms, rounds) {
		run := Run{Bin: bin, Lab: i, Seed: uint64(seed + i), Rounds: rounds / swarms}
		if i < rounds%swarms {
			run.Rounds++
		}
		running.Go(func() {
			t.Run(fmt.Sprint("seed", run.Seed), func(t *testing.T) {
				engines.Admit(t, swarmSize)
				run.Logf = t.Logf
				if err := run.Play(t.Context()); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
	running.Wait()
}

func setting(t *testing.T, name string, fallback int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s must be a positive number, not %q", name, text)
	}
	return n
}
