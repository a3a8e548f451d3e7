package engines

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
)

// projectLabels names the labels that give the project and the service of a container.
type projectLabels struct{ project, service string }

var (
	composeLabels = projectLabels{"com.docker.compose.project", "com.docker.compose.service"}
	stackLabels   = projectLabels{"com.docker.stack.namespace", "com.docker.swarm.service.name"}
)

// projectCopy is the folder of a project, and the engine that runs it.
type projectCopy struct {
	t      *testing.T
	name   string
	engine *Engine
	labels projectLabels
	env    []string
	// first is the folder that the project starts in, and dir the one that the user is in now.
	first, dir string
}

// projectContainer is a running container of a project.
type projectContainer struct{ id, service string }

func newProjectCopy(t *testing.T, archive, name, home string, e *Engine, labels projectLabels) *projectCopy {
	t.Helper()
	dir := filepath.Join(t.TempDir(), name)
	if err := txtar.Write(must(txtar.ParseFile(archive)), dir); err != nil {
		t.Fatal(err)
	}
	env := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, "DOCKER_HOST=unix://" + e.Socket, "MEDIA=" + t.TempDir()}
	env = append(env, "COMPOSE_PROJECT_NAME="+name) // so that a clone is not refused for its folder alone
	return &projectCopy{t: t, name: name, engine: e, labels: labels, env: env, first: dir, dir: dir}
}

// run returns the output and the exit status of a command in the project's folder.
func (c *projectCopy) run(command ...string) (string, int) {
	cmd := exec.CommandContext(c.t.Context(), command[0], command[1:]...)
	cmd.Dir, cmd.Env = c.dir, c.env
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		c.t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func (c *projectCopy) mustRun(command ...string) string {
	out, status := c.run(command...)
	if status != 0 {
		c.t.Fatalf("%q has exited with %d:\n%s", command, status, out)
	}
	return out
}

// prepare changes the files for an event.
func (c *projectCopy) prepare(event projectEvent) {
	c.dir = c.first
	c.mustRun("sh", "-ec", event.edit)
	if event.clone {
		parent := c.t.TempDir()
		c.mustRun("sh", "-ec", `tar -cC .. --exclude=.env --exclude='*.key' --exclude=store "$1" | tar -xC "$2"`, "sh", c.name, parent)
		c.dir = filepath.Join(parent, c.name)
	}
}

func (c *projectCopy) containers() []projectContainer {
	listed := c.mustRun("docker", "ps", "--filter", "status=running", "--filter", "label="+c.labels.project+"="+c.name,
		"--format", fmt.Sprintf("{{.ID}} {{.Label %q}}", c.labels.service))
	var found []projectContainer
	for line := range strings.Lines(listed) {
		id, service, _ := strings.Cut(strings.TrimSpace(line), " ")
		found = append(found, projectContainer{id, strings.TrimPrefix(service, c.name+"_")})
	}
	return found
}

// writeAndView has each service write a file to each folder in /data, unless the name is "", and returns what they see.
func (c *projectCopy) writeAndView(file string) projectView {
	const write = `for dir in /data/*/; do [ -z "$1" ] || [ ! -d "$dir" ] || echo written >"$dir$1"; done`
	v := projectView{}
	for _, container := range c.containers() {
		v.add(container.service, c.mustRun("docker", "exec", container.id, "sh", "-c", write+viewScript, "sh", file))
	}
	return v
}

// awaitOnly waits until the containers of all other services have stopped, which a deploy with --prune does not.
func (c *projectCopy) awaitOnly(services []string) {
	isOther := func(container projectContainer) bool { return !slices.Contains(services, c.name+"_"+container.service) }
	c.await("the containers of removed services to stop", func() bool { return !slices.ContainsFunc(c.containers(), isOther) })
}

func (c *projectCopy) await(what string, done func() bool) {
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			c.t.Fatalf("waited in vain for %s on %s", what, c.engine.Name)
		}
	}
}

// crash makes the process of every container fail, and waits until as many have started since.
func (c *projectCopy) crash() {
	before := c.startTimes()
	for _, container := range c.containers() {
		c.run("docker", "exec", container.id, "sh", "-c", "kill -USR1 1") // the exit may end this command too
	}
	c.await("all containers to start again", func() bool {
		fresh := slices.DeleteFunc(c.startTimes(), func(at string) bool { return slices.Contains(before, at) })
		return len(fresh) == len(before)
	})
}

// startTimes returns when each running container has last started.
func (c *projectCopy) startTimes() []string {
	var ids []string
	for _, container := range c.containers() {
		ids = append(ids, container.id)
	}
	if len(ids) == 0 {
		return nil
	}
	return strings.Fields(c.mustRun(append([]string{"docker", "inspect", "--format", "{{.State.StartedAt}}"}, ids...)...))
}
