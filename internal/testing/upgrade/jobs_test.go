//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/model"
)

// migrationScript logs its version, and exits with the status that the test provides. It also exits when the test's
// directory is removed, because a process outlives swarmd.
const migrationScript = `echo "$2" >>"$1/log"
until [ -s "$1/exit" ] || [ ! -d "$1" ]; do sleep 0.2; done
status=$(cat "$1/exit")
rm "$1/exit"
exit "$status"
`

const migrationStack = `
services:
  migrate:
    x-skep: {process: /bin/sh}
    command: [%[1]s/script, %[1]s, %[2]s]
    deploy: {mode: replicated-job, restart_policy: {condition: on-failure, delay: 10ms}}
  web: {image: 'localhost:1/web:%[3]d', deploy: {replicas: 0}}
`

// No migration is repeated or skipped, whichever release leads at each step of a run and of its rollback.
func TestMigrationsAcrossReleases(t *testing.T) {
	fromEach(t, migrationsAcrossReleases, latestRelease)
}

func migrationsAcrossReleases(t *testing.T, release string) {
	c := newMixedCluster(t, release)

	old, now := c.released, c.current
	var migrations []*migration
	for _, history := range migrationHistories() {
		for _, leaders := range [][migrationSteps]string{
			{old, old, old, now, now},
			{old, old, now, now, old},
			{now, now, now, old, old},
			{now, now, old, old, now},
			{now, old, now, old, now},
			{old, now, old, now, old},
		} {
			name := fmt.Sprint("app", len(migrations))
			migrations = append(migrations, &migration{c: c, history: history, leaders: leaders, stack: name, dir: t.TempDir()})
		}
	}
	// The stacks share the changes of the leader. Each takes as many steps as the present leader is to see.
	for _, leader := range []string{old, now, old, now, old, now, old} {
		c.lead(leader)
		c.cli = leader
		for _, m := range migrations {
			for ; m.step < migrationSteps && m.leaders[m.step] == leader; m.step++ {
				m.history[m.step](m)
			}
		}
	}
	for _, m := range migrations {
		if m.step != migrationSteps {
			t.Errorf("%s has taken only %d steps", m.stack, m.step)
		}
		m.await(api.TaskState_COMPLETE)
	}
}

const migrationSteps = 5

type migrationHistory [migrationSteps]func(*migration)

func migrationHistories() []migrationHistory {
	runs := func(version string) func(*migration) {
		return func(m *migration) {
			m.deploy(version)
			m.awaitStart(version)
			m.complete()
		}
	}
	begin := func(m *migration) {
		m.deploy("b")
		m.awaitStart("b")
	}
	beginSame := func(m *migration) {
		m.deploy("a")
		m.c.swarmctl("job", "run", "--detach", m.service())
		m.awaitStart("a")
	}
	rollBack := func(m *migration) {
		m.c.swarmctl("stack", "rollback", "--yes", "--detach", "--to", "1", m.stack)
		m.await(api.TaskState_RUNNING)
	}
	failAndRetry := func(m *migration) {
		m.write("exit", "1")
		m.awaitStart("b")
	}
	failAndReturn := func(m *migration) {
		m.write("exit", "1")
		m.await(api.TaskState_COMPLETE)
	}
	skips := func(version string) func(*migration) {
		return func(m *migration) {
			m.deploy(version)
			m.await(api.TaskState_COMPLETE)
		}
	}
	complete := (*migration).complete
	return []migrationHistory{
		{runs("a"), begin, failAndRetry, complete, runs("a")},
		{runs("a"), begin, rollBack, complete, skips("b")},
		{runs("a"), begin, rollBack, failAndReturn, runs("b")},
		{runs("a"), beginSame, rollBack, failAndReturn, skips("a")},
	}
}

// migration is a stack with one job.
type migration struct {
	c          *cluster
	stack, dir string
	history    migrationHistory
	leaders    [migrationSteps]string // the binaries that take each step
	step       int
	started    []string // the versions that should have started
}

func (m *migration) service() string { return m.stack + "_migrate" }

func (m *migration) write(name, content string) string {
	path := filepath.Join(m.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		m.c.t.Fatal(err)
	}
	return path
}

// deploy also changes another service, so that each deploy is a revision.
func (m *migration) deploy(version string) {
	m.write("script", migrationScript)
	file := m.write("stack.yml", fmt.Sprintf(migrationStack, m.dir, version, m.step))
	m.c.swarmctl("stack", "deploy", "--detach", "--resolve-image", "never", "-c", file, m.stack)
}

func (m *migration) awaitStart(version string) {
	m.started = append(m.started, version)
	m.await(api.TaskState_RUNNING)
}

func (m *migration) complete() {
	m.write("exit", "0")
	m.await(api.TaskState_COMPLETE)
}

// await waits until exactly the expected versions have started, and the newest task of the job's run is in a state.
func (m *migration) await(want api.TaskState) {
	m.c.eventually(func(ctx context.Context) error {
		got, err := m.taskState(ctx)
		log, _ := os.ReadFile(filepath.Join(m.dir, "log"))
		started := strings.Fields(string(log))
		if len(started) > len(m.started) {
			m.c.t.Fatalf("%s, step %d: started %v, want %v", m.stack, m.step, started, m.started)
		}
		if err != nil {
			return err
		}
		if got != want || !slices.Equal(started, m.started) {
			return fmt.Errorf("%s, step %d: %v after %v, want %v after %v", m.stack, m.step, got, started, want, m.started)
		}
		return nil
	})
}

func (m *migration) taskState(ctx context.Context) (api.TaskState, error) {
	control := m.c.managers[0].Control
	services, err := control.ListServices(ctx, &api.ListServicesRequest{Filters: &api.ListServicesRequest_Filters{Names: []string{m.service()}}})
	if len(services.GetServices()) == 0 {
		return api.TaskState_NEW, err
	}
	job := services.Services[0]
	tasks, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{job.Id}}})
	run := slices.DeleteFunc(tasks.GetTasks(), func(t *api.Task) bool {
		return t.GetJobIteration().GetIndex() != job.GetJobStatus().GetJobIteration().GetIndex()
	})
	if len(run) == 0 {
		return api.TaskState_NEW, err
	}
	return slices.MaxFunc(run, model.ByCreation).GetStatus().GetState(), nil
}
