package cli

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"skep/api"
	"skep/cli/command"
	"skep/internal/state"
	"skep/internal/sys/vfs"
	"skep/internal/testing/testcluster"
	swarmd "skep/node"
)

// stackState describes the specs of a stack's services, with the content of a config in place of its
// version, and without the version of a secret. It reads only the Control service.
func (s *stackSwarm) stackState(stack string) string {
	s.t.Helper()
	control := s.Control(s.via)
	services, err := command.StackServices(s.t.Context(), control, stack)
	var text strings.Builder
	for _, v := range services {
		c := v.Spec.Task.GetContainer()
		for _, r := range c.Configs {
			config, err := control.GetConfig(s.t.Context(), &api.GetConfigRequest{ConfigId: r.ConfigId})
			if err != nil {
				s.t.Fatal(err)
			}
			r.ConfigId, r.ConfigName = string(config.Config.Spec.Data), state.FirstVersion(config.Config.Spec.Annotations)
		}
		for _, r := range c.Secrets {
			r.SecretId, r.SecretName = "", ""
		}
		// A deployment keeps the stored order of lists in which it has no meaning.
		slices.SortFunc(c.Configs, func(a, b *api.ConfigReference) int { return strings.Compare(a.ConfigName, b.ConfigName) })
		text.WriteString(protojson.Format(v.Spec) + "\n")
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return text.String()
}

// restoreFromBackup replaces all managers with the one in use, restored from a backup on an empty disk.
func (s *stackSwarm) restoreFromBackup() {
	s.t.Helper()
	path, disk := filepath.Join(s.dir, "backup"), vfs.NewMem()
	r := s.ctl("cluster", "backup", path)
	r.expect(s.t, command.ExitOK)
	data, err := os.ReadFile(path)
	if err == nil {
		machine := swarmd.Machine{FS: disk, Lock: func(string) (io.Closer, error) { return io.NopCloser(nil), nil }}
		config := swarmd.Config{StateDir: testcluster.StateDir, Now: time.Now, Machine: machine}
		_, err = swarmd.Restore(s.t.Context(), config, bytes.NewReader(data), r.out)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	for _, name := range s.Names() {
		if s.Machine(name).Running() {
			s.Kill(name)
		}
	}
	s.Machine(s.via).Disk = disk
	s.Restart(s.via)
	s.AwaitLeader()
}

// Each of 50 stacks gets a random sequence of edits, and is then rolled back to each of its revisions
// in random order. The leader changes between the edits, and the swarm is restored from a backup between
// the rollbacks.
func TestRollbackRestoresEveryRevisionOfRandomEdits(t *testing.T) {
	t.Parallel()
	const swarms, stacksPerSwarm, deployments = 10, 5, 4
	testcluster.Seeds(t, swarms, func(c *testcluster.Cluster) {
		s := newStackSwarm(c, 3, 0)
		type sequence struct {
			*randomStack
			name   string
			states map[int]string // by revision
			order  []int
		}
		sequences := make([]*sequence, stacksPerSwarm)
		for i := range sequences {
			r := &randomStack{
				Rand: rand.New(rand.NewPCG(c.Rand.Uint64(), 0)), created: 100 * i,
				services: map[string]*randomService{}, files: map[string]int{"one": 0, "two": 0, "password": 0},
			}
			r.add()
			r.add()
			sequences[i] = &sequence{randomStack: r, name: fmt.Sprint("app", i), states: map[int]string{}}
		}
		for round := range deployments {
			if round == deployments/2 {
				old := c.AwaitLeader()
				c.Kill(old)
				s.via = c.AwaitAnotherLeader(old, time.Minute)
			}
			for _, q := range sequences {
				for range 1 + q.IntN(6) {
					q.edit()
				}
				q.writeTo(s)
				r := s.ctl("stack", "deploy", q.name, "-c", filepath.Join(s.dir, "stack.yml"), "--resolve-image", "never",
					"--detach", fmt.Sprint("--prune=", q.IntN(3) > 0))
				r.expect(s.t, command.ExitOK)
				var number int
				if _, err := fmt.Sscanf(r.out, "Deploying revision %d", &number); err == nil {
					q.states[number] = s.stackState(q.name)
				}
			}
		}
		for _, q := range sequences {
			q.order = slices.Sorted(maps.Keys(q.states))
			q.Shuffle(len(q.order), func(i, j int) { q.order[i], q.order[j] = q.order[j], q.order[i] })
			if len(q.order) == 0 {
				s.t.Fatalf("%s has no revision", q.name)
			}
		}
		for round := range deployments {
			if round == 1 {
				s.restoreFromBackup()
			}
			for _, q := range sequences {
				if round >= len(q.order) {
					continue
				}
				to := q.order[round]
				s.ctl("stack", "rollback", q.name, "--to", fmt.Sprint(to), "--yes", "--detach").expect(s.t, command.ExitOK)
				if got := s.stackState(q.name); got != q.states[to] {
					s.t.Fatalf("%s after the rollback to %d:\n%s\nwant:\n%s", q.name, to, got, q.states[to])
				}
			}
		}
	})
}
