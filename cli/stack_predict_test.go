package cli

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/internal/service/describe"
	"skep/internal/testing/testcluster"
	"skep/model"
)

// randomStack is a stack file under random edits.
type randomStack struct {
	*rand.Rand
	services map[string]*randomService
	files    map[string]int // the content of each secret and config
	created  int
}

// randomService holds the keys of a service and of its deploy section, as YAML.
type randomService struct {
	number       int
	keys, deploy map[string]string
}

func (r *randomStack) pick(choices ...string) string { return choices[r.IntN(len(choices))] }

func (r *randomStack) add() {
	r.created++
	s := &randomService{number: r.created, keys: map[string]string{"image": "web:1"}, deploy: map[string]string{"replicas": "3"}}
	if r.IntN(4) == 0 {
		s.deploy = map[string]string{"mode": "global"}
	}
	s.deploy["update_config"] = "{monitor: 100ms}" // polling through the default period takes most of the test's time
	s.keys["configs"], s.keys["secrets"] = r.pick("", "[one]", "[two]"), r.pick("", "[password]")
	s.keys["volumes"] = r.pick("", `["one:/data"]`, `["two:/data"]`)
	r.services[fmt.Sprint("s", s.number)] = s
}

func (r *randomStack) edit() {
	names := slices.Sorted(maps.Keys(r.services))
	name := r.pick(names...)
	s := r.services[name]
	switch r.IntN(17) {
	case 0:
		s.keys["image"] = r.pick("web:1", "web:2", "web", "web:latest")
	case 1:
		s.keys["environment"] = r.pick("", "{A: a}", "[A=a]", "{A: a, B: b}", "[B=b, A=a]")
	case 2:
		s.keys["labels"] = r.pick("", "{tier: a}", "{tier: b}")
	case 3:
		s.deploy["labels"] = r.pick("", "{team: a}", "{team: b}", "{skep.stop.delay: 1s}", "{skep.stop.delay: 2s}")
	case 4, 5:
		if s.deploy["mode"] == "" {
			s.deploy["replicas"] = fmt.Sprint(r.IntN(6))
		}
	case 6, 7:
		s.deploy["placement"] = r.pick("", "{constraints: [node.role==worker]}", "{constraints: [node.hostname!=w1]}",
			"{constraints: [node.hostname!=m1, node.hostname!=w2]}", "{preferences: [{spread: node.labels.zone}]}")
	case 8:
		s.deploy["update_config"] = "{monitor: 100ms" + r.pick("", ", parallelism: 2", ", parallelism: 0, order: start-first", ", order: start-first, delay: 200ms") + "}"
	case 9:
		s.keys["ports"] = r.pick("", fmt.Sprintf(`["%d:80"]`, 8000+s.number), fmt.Sprintf(`["%d:81"]`, 8000+s.number), `["80"]`)
	case 10:
		s.keys["networks"] = r.pick("", "[default]", "[back]", "[default, back]", "[back, default]")
	case 11:
		s.keys["configs"], s.keys["secrets"] = r.pick("", "[one]", "[one, two]", "[two, one]"), r.pick("", "[password]")
	case 12, 13:
		r.files[r.pick("one", "two", "password")] = r.IntN(4)
	case 14:
		s.deploy["resources"] = r.pick("", "{reservations: {memory: 1G}}", "{limits: {cpus: '0.5'}}")
	case 15:
		s.deploy["restart_policy"] = r.pick("", "{condition: any}", "{delay: 1s}")
	case 16:
		if len(names) > 3 {
			delete(r.services, name)
		} else {
			r.add()
		}
	}
}

// rename gives a service another name. It keeps its published port.
func (r *randomStack) rename() {
	name := r.pick(slices.Sorted(maps.Keys(r.services))...)
	r.created++
	r.services[fmt.Sprint("s", r.created)] = r.services[name]
	delete(r.services, name)
}

func (r *randomStack) writeTo(s *stackSwarm) string {
	mapping := func(keys map[string]string) string {
		var pairs []string
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			if keys[key] != "" {
				pairs = append(pairs, key+": "+keys[key])
			}
		}
		return "{" + strings.Join(pairs, ", ") + "}"
	}
	text := "volumes: {one: {}, two: {}}\n" +
		"networks: {back: {}}\nconfigs: {one: {file: one}, two: {file: two}}\nsecrets: {password: {file: password}}\nservices:\n"
	for _, name := range slices.Sorted(maps.Keys(r.services)) {
		service := r.services[name]
		service.keys["deploy"] = mapping(service.deploy)
		text += "  " + name + ": " + mapping(service.keys) + "\n"
	}
	for name, content := range r.files {
		s.write(name, fmt.Sprint("content ", content))
	}
	s.write("stack.yml", text)
	return text
}

// Each seed makes 50 deployments, each with one to three edits and sometimes a rename.
func TestPlanPredictsTheTasksThatDeployReplaces(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 2, func(c *testcluster.Cluster) {
		s := newStackSwarm(c, 1, 2)
		r := &randomStack{Rand: c.Rand, services: map[string]*randomService{}, files: map[string]int{"one": 0, "two": 0, "password": 0}}
		for range 3 {
			r.add()
		}
		s.deploy(r.writeTo(s))
		replacements := 0
		for round := range 50 {
			for range 1 + r.IntN(3) {
				r.edit()
			}
			if r.IntN(6) == 0 {
				r.rename()
			}
			text, before := r.writeTo(s), s.tasks("")
			var predicted taskEffects
			left, announced := s.leftBehind(), map[string]bool{}
			for _, change := range s.plan("--prune").Changes {
				for _, task := range change.Replaced {
					predicted.replaced = append(predicted.replaced, task.Id)
				}
				for _, task := range change.Stopped {
					predicted.stopped = append(predicted.stopped, task.Id)
				}
				announced[change.Name] = slices.ContainsFunc(change.Warnings, func(w string) bool {
					return strings.Contains(w, "it leaves volume")
				})
				predicted.started += int(change.Started)
			}
			s.deploy(text, "--prune", "--stable", "0")
			c.Wait(time.Second) // a prune returns before the orchestrator has stopped the removed service's tasks
			if actual := effectsBetween(before, s.tasks("")); actual.String() != predicted.String() {
				s.t.Fatalf("round %d:\nplan   %s\ndeploy %s\n%s", round, predicted, actual, text)
			}
			for record, service := range s.leftBehind() {
				if left[record] == "" && !announced[service] {
					s.t.Fatalf("round %d: the plan did not announce %s\n%s", round, record, text)
				}
			}
			if plan := s.plan("--prune"); plan.GetChanged() {
				s.t.Fatalf("round %d: changes remain after the deployment: %v", round, plan)
			}
			replacements += len(predicted.replaced)
		}
		if replacements < 25 {
			s.t.Errorf("the edits replaced only %d tasks", replacements)
		}
	})
}

// leftBehind maps each record of data that was left behind to the name of its service.
func (s *stackSwarm) leftBehind() map[string]string {
	services := map[string]string{}
	for line := range strings.Lines(s.ctl("volume", "claims").out) {
		if words := strings.Fields(line); words[3] == "left" {
			services[strings.Join(words[:3], " ")], _, _ = strings.Cut(words[1], ".")
		}
	}
	return services
}

type taskEffects struct {
	replaced, stopped []string
	started           int
}

func (e taskEffects) String() string {
	return fmt.Sprint("replaced ", slices.Sorted(slices.Values(e.replaced)), ", stopped ", slices.Sorted(slices.Values(e.stopped)), ", started ", e.started)
}

// effectsBetween compares the wanted task of each slot in two listings.
func effectsBetween(before, after []*api.Task) taskEffects {
	bySlot := func(tasks []*api.Task) map[string]string {
		ids := map[string]string{}
		for _, t := range tasks {
			if model.Wanted(t.DesiredState) {
				ids[describe.TaskName(t)] = t.Id
			}
		}
		return ids
	}
	var e taskEffects
	old, current := bySlot(before), bySlot(after)
	for slot, id := range old {
		if current[slot] == "" {
			e.stopped = append(e.stopped, id)
		} else if current[slot] != id {
			e.replaced = append(e.replaced, id)
		}
	}
	e.started = len(current) - len(old) + len(e.stopped)
	return e
}
