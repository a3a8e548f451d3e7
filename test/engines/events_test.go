package engines

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// projectEvent is something that happens to a project. Unless it is a crash, a deploy follows.
type projectEvent struct {
	name string
	// edit is a shell command that runs in the project's folder.
	edit string
	// clone moves the user to a new folder with the files that git would track, until the next event.
	clone bool
	// crash makes every container exit, and remove takes the project down.
	crash, remove bool
	// profile selects the profile "debug", and prune removes orphans.
	profile, prune bool
	// accept adds the flags that the latest refusal has named.
	accept bool
}

// projectEvents apply to every project of testdata/events. An event leaves alone a project that lacks its subject.
var projectEvents = []projectEvent{
	{name: "first deploy", profile: true},
	{name: "changed variable", edit: "sed -i s/LEVEL=1/LEVEL=2/ .env", profile: true},
	{name: "changed image", edit: "sed -i s/TAG=1/TAG=2/ .env", profile: true},
	{name: "changed and new file", edit: "echo second >app.conf; echo alter >parts/2.sql", profile: true},
	{name: "crash", crash: true},
	{name: "orphan", edit: "sed -i '/^  old:/d' compose.yaml"},
	{name: "orphan pruned without the profile", prune: true},
	{name: "missing .env", edit: "mv .env saved.env"},
	{name: "missing ignored files", edit: "mv saved.env .env; mkdir saved; test ! -d keys || mv keys/*.key saved"},
	{name: "files restored", edit: "test ! -d keys || mv saved/*.key keys"},
	{name: "fresh clone", clone: true},
	{name: "back in the first folder"},
	{name: "changed mount", edit: "sed -i s/^STORE=.*/STORE=named/ .env"},
	{name: "changed mount accepted", accept: true},
	{name: "removal and new deploy", remove: true, profile: true},
}

// TestEventsLikeCompose takes projects through the same events under docker-compose on one engine and under Skep on
// another. Their containers must see the same, unless Skep has announced a difference before it changed anything.
func TestEventsLikeCompose(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("docker-compose"); err != nil {
		t.Fatal("this test needs docker-compose in PATH")
	}
	engines, err := start(t, 2)
	if err != nil {
		t.Fatal(err)
	}
	if err := publishEventImages(engines); err != nil {
		t.Fatal(err)
	}
	bin := binaries(t)
	home := startEventSwarm(t, bin, engines[0])
	places := map[string][]string{"manager": {"--socket", filepath.Join(home, ".skep/swarmd.sock")}, "laptop": {"--context", "laptop"}}
	var projects sync.WaitGroup // they mostly wait, so -parallel need not limit them
	for _, archive := range must(filepath.Glob("testdata/events/*.txtar")) {
		if filepath.Base(archive) == "newest_keys.txtar" && !hasNewestKeys(t) {
			t.Log("umask and use_service_name_alias are not compared, because docker-compose or the engine is too old for them")
			continue
		}
		for place, flags := range places {
			name := strings.TrimSuffix(filepath.Base(archive), ".txtar") + "-" + place
			projects.Go(func() {
				t.Run(name, func(t *testing.T) {
					p := &comparedProject{
						t:        t,
						skep:     newProjectCopy(t, archive, name, home, engines[0], stackLabels),
						compose:  newProjectCopy(t, archive, name, home, engines[1], composeLabels),
						swarmctl: append([]string{filepath.Join(bin, "swarmctl")}, flags...),
					}
					for i, event := range projectEvents {
						p.play(i, event)
					}
				})
			})
		}
	}
	projects.Wait()
}

// hasNewestKeys reports whether docker-compose and the engines know the keys in newest_keys.txtar.
func hasNewestKeys(t *testing.T) bool {
	config := exec.CommandContext(t.Context(), "docker-compose", "-p", "probe", "-f", "-", "config", "--quiet")
	config.Stdin = strings.NewReader("services: {a: {image: a, umask: 0, networks: {default: {use_service_name_alias: false}}}}")
	return engineIsAtLeast(29, 8) && config.Run() == nil
}

// publishEventImages provides two versions of the images app and db. Only db declares a volume. Their command runs until
// it is stopped, and fails on SIGUSR1.
func publishEventImages(engines []*Engine) error {
	layer, err := layerOf("sh", "cat", "cksum", "env", "find", "getent", "sleep", "tr")
	if err != nil {
		return err
	}
	command := []string{"sh", "-c", "trap 'exit 0' TERM; trap 'exit 1' USR1; sleep 1d & wait"}
	for _, version := range []string{"1", "2"} {
		config := ImageConfig{Env: []string{"PATH=/bin", "VERSION=" + version}, Cmd: command}
		if err := Publish(Image{Name: "localhost:1/app:" + version, Layer: layer, Config: config}, engines...); err != nil {
			return err
		}
		config.Volumes = map[string]struct{}{"/data/db": {}}
		if err := Publish(Image{Name: "localhost:1/db:" + version, Layer: layer, Config: config}, engines...); err != nil {
			return err
		}
	}
	return nil
}

// startEventSwarm starts a manager on the host of e, and returns the home of a user who has its socket and the context "laptop".
func startEventSwarm(t *testing.T, bin string, e *Engine) (home string) {
	t.Helper()
	home = filepath.Dir(e.dir)
	log := must(os.Create(filepath.Join(home, "swarmd.log")))
	defer log.Close()
	swarmd := e.Command(t.Context(), filepath.Join(bin, "swarmd"), "-d", "state", "--listen-control-api", ".skep/swarmd.sock",
		"--engine", e.Socket, "--listen-docker-api", "api.sock", "--listen-user-api", e.Addr+":4243")
	swarmd.Dir, swarmd.Stdout, swarmd.Stderr = home, log, log
	swarmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := swarmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = swarmd.Wait() }) // it was killed
	sh := func(script string) error {
		c := exec.CommandContext(t.Context(), "sh", "-ec", script)
		c.Dir, c.Env = home, []string{"HOME=" + home, "PATH=" + bin + ":" + os.Getenv("PATH")}
		if out, err := c.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", script, err, out)
		}
		return nil
	}
	const paired = `sleep 0.5; docker -H "unix://$HOME/api.sock" node ls | grep -E 'engine1 +Ready +Active +Leader +[1-9]'`
	if err := eventually(time.Minute, func() error { return sh(paired) }); err != nil {
		t.Fatal(err)
	}
	err := sh("swarmctl user create me --role admin --out me; swarmctl context create laptop --cert-path me -H tcp://" + e.Addr + ":4243")
	if err != nil {
		t.Fatal(err)
	}
	return home
}

// comparedProject is one project under Skep and under Compose.
type comparedProject struct {
	t             *testing.T
	skep, compose *projectCopy
	// swarmctl is the program with its global flags.
	swarmctl []string
	// acceptFlags are those that the latest refusal has named.
	acceptFlags []string
	// warnings are those of the latest plan. One that is repeated announces nothing.
	warnings []string
	// previous is the view under Skep after the previous event, and known its differences. Each is judged once.
	previous projectView
	known    []viewDifference
}

// deployOutcome is what Skep has said about an event.
type deployOutcome struct {
	// announced holds the new warnings of the plan.
	announced []string
	refused   bool
	// transcript has the whole output.
	transcript string
}

// play applies an event to both copies, and compares them.
func (p *comparedProject) play(number int, event projectEvent) {
	p.skep.prepare(event)
	p.compose.prepare(event)
	var outcome deployOutcome
	if event.crash {
		p.skep.crash()
		p.compose.crash()
	} else {
		p.composeUp(event)
		outcome = p.deploy(event)
	}

	file := fmt.Sprint("event-", number)
	if outcome.refused { // the copies have different mounts until the user has reacted
		file = ""
	}
	skep, compose := p.skep.writeAndView(file), p.compose.writeAndView(file)
	found := differencesOf(compose, skep)
	p.t.Logf("%s: %d items, %d differences, refused: %t, announced: %q", event.name, len(compose), len(found), outcome.refused, outcome.announced)
	if len(compose) == 0 {
		p.t.Fatalf("%s: nothing runs under Compose", event.name)
	}
	unannounced := slices.DeleteFunc(slices.Clone(found), func(d viewDifference) bool { return p.excuses(outcome, d) })
	if len(unannounced) > 0 {
		p.t.Errorf("%s: Skep has not announced these differences:\n%s\n%s", event.name, listDifferences(unannounced), outcome.transcript)
	}
	if outcome.refused && !maps.Equal(p.previous, skep) {
		p.t.Errorf("%s: the refused deploy has changed the project:\n%s", event.name, outcome.transcript)
	}
	if outcome.refused && !compose.lacksPartOf(p.previous) {
		p.t.Errorf("%s: Skep has refused a deploy that loses nothing under Compose:\n%s", event.name, outcome.transcript)
	}
	p.previous, p.known = skep, found
}

// excuses reports whether a difference is an old one, or one that Skep has announced.
func (p *comparedProject) excuses(outcome deployOutcome, d viewDifference) bool {
	if outcome.refused || slices.Contains(p.known, d) {
		return true
	}
	if d.isSetting() && d.compose != "" && d.skep != "" { // a warning that the key is ignored is no excuse
		return false
	}
	service := regexp.MustCompile(`(` + p.skep.name + `_|services\.)` + d.service + `\b`)
	return slices.ContainsFunc(outcome.announced, service.MatchString)
}

// composeUp deploys the project with docker-compose.
func (p *comparedProject) composeUp(event projectEvent) {
	command := []string{"docker-compose"}
	if event.profile {
		command = append(command, "--profile", "debug")
	}
	if event.remove {
		p.compose.mustRun(append(command, "down")...)
	}
	command = append(command, "up", "-d")
	if event.prune {
		command = append(command, "--remove-orphans")
	}
	p.compose.mustRun(command...)
}

var acceptFlag = regexp.MustCompile(`--accept-loss \S+`)

// deploy plans and deploys the project with swarmctl.
func (p *comparedProject) deploy(event projectEvent) deployOutcome {
	stack := func(args ...string) []string { return slices.Concat(p.swarmctl, []string{"stack"}, args) }
	flags := []string{"--compose", "--resolve-image", "never"}
	if event.profile {
		flags = append(flags, "--profile", "debug")
	}
	if event.prune {
		flags = append(flags, "--prune")
	}
	if event.accept {
		flags = append(flags, p.acceptFlags...)
	}
	var removal string
	if event.remove {
		removal = p.skep.mustRun(stack("rm", p.skep.name)...)
	}
	plan, _ := p.skep.run(append(stack("plan"), flags...)...) // the deploy repeats an error
	deployed, status := p.skep.run(append(stack("deploy", "--timeout", "3m"), flags...)...)
	outcome := deployOutcome{refused: status == 1, transcript: removal + plan + deployed}
	if status != 0 && !outcome.refused {
		p.t.Fatalf("%s: the deploy has exited with %d:\n%s", event.name, status, outcome.transcript)
	}
	warnings := announcements(removal + plan)
	outcome.announced = slices.DeleteFunc(slices.Clone(warnings), func(w string) bool { return slices.Contains(p.warnings, w) })
	p.warnings = warnings
	if event.prune {
		p.skep.awaitOnly(strings.Fields(p.skep.mustRun(stack("services", p.skep.name)...)))
	}
	p.acceptFlags = strings.Fields(strings.Join(acceptFlag.FindAllString(deployed, -1), " "))
	return outcome
}

var keptImageVolume = regexp.MustCompile(`^Kept volume [^ .]+\.\d+\.`)

// announcements returns the warnings in the output of swarmctl, each with the name of its object. They include
// the volumes that "stack rm" keeps, where "docker compose down" abandons an anonymous one.
func announcements(output string) []string {
	var found []string
	var heading string
	for line := range strings.Lines(output) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case strings.HasPrefix(line, "    ! "):
			found = append(found, heading+":"+line)
		case strings.HasPrefix(line, "! "), strings.HasPrefix(line, "Warning: "), keptImageVolume.MatchString(line):
			found = append(found, line)
		case !strings.HasPrefix(line, " "):
			heading, _, _ = strings.Cut(strings.TrimLeft(line, "+-~= "), ":")
		}
	}
	return found
}
