package compose

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/internal/sys/escape"
)

// replaced loads a project, appends what its errors print to compose.yml, and loads it again with more variables.
// It returns the services by key, and the text of the errors.
func replaced(t *testing.T, files map[string]string, env ...string) (map[string]Service, string) {
	t.Helper()
	return replacedWith(t, files, Options{Env: env, Profiles: []string{"*"}})
}

// replacedWith is replaced with the profiles of both loads, and the variables and targets of the second.
func replacedWith(t *testing.T, files map[string]string, second Options) (map[string]Service, string) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		write(t, dir, name, content)
	}
	options := Options{Name: "app", Compose: true, Profiles: second.Profiles, Files: []string{filepath.Join(dir, "compose.yml")}}
	_, err := Load(t.Context(), options)
	refusal, ok := errors.AsType[*Error](err)
	if !ok {
		t.Fatalf("got %v, want a refusal", err)
	}
	text := files["compose.yml"] + "\n"
	for _, problem := range refusal.Problems {
		_, document, found := strings.Cut(escape.Lines(problem.Message), "compose.yml:\n")
		if !found {
			t.Fatalf("no replacement in %s", problem)
		}
		text += document
	}
	write(t, dir, "compose.yml", text)
	options.Env, options.Targets = second.Env, second.Targets
	stack, err := Load(t.Context(), options)
	if err != nil {
		t.Fatalf("%v\nin:\n%s", err, text)
	}
	services := map[string]Service{}
	for _, s := range stack.Services {
		for _, m := range s.Spec.Task.GetContainer().Mounts {
			m.Source = strings.TrimPrefix(m.Source, dir+"/")
		}
		services[strings.TrimPrefix(s.Spec.Annotations.Name, "app_")] = s
	}
	return services, refusal.Error()
}

// summary describes what a replacement has to get right.
func summary(s Service) string {
	c := s.Spec.GetTask().GetContainer()
	parts := []string{c.GetImage()}
	add := func(name string, values ...string) {
		if len(values) > 0 && values[0] != "" {
			parts = append(parts, name+"="+strings.Join(values, ","))
		}
	}
	if s.Spec.GetReplicatedJob() != nil {
		parts = append(parts, "job")
	}
	add("schedule", s.Spec.Annotations.Labels["skep.schedule"])
	add("zone", s.Spec.Annotations.Labels["skep.schedule.timezone"])
	add("user", c.GetUser())
	add("args", c.GetArgs()...)
	add("env", c.GetEnv()...)
	var mounted, after []string
	for _, m := range c.GetMounts() {
		mounted = append(mounted, m.Source+":"+m.Target+map[bool]string{true: ":ro"}[m.Readonly])
	}
	add("mounts", slices.Sorted(slices.Values(mounted))...)
	for _, d := range s.DependsOn {
		after = append(after, d.Service+":"+strings.TrimPrefix(string(d.Condition), "service_"))
	}
	add("after", after...)
	add("on", s.Spec.GetTask().GetPlacement().GetConstraints()...)
	return strings.Join(parts, " ")
}

func expectServices(t *testing.T, services map[string]Service, want map[string]string) {
	t.Helper()
	if got := sortedKeys(services); !slices.Equal(got, sortedKeys(want)) {
		t.Fatalf("got the services %q, want %q", got, sortedKeys(want))
	}
	for name, s := range services {
		if got := summary(s); got != want[name] {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, want[name])
		}
	}
}

func TestPreStartBecomesOneShotServices(t *testing.T) {
	t.Parallel()
	services, _ := replaced(t, map[string]string{"web.env": "MODE=live\n", "compose.yml": `
services:
  db: {image: db, networks: [back]}
  web-pre-start: {image: taken}
  web:
    build: .
    command: serve
    hostname: www
    labels: {traefik.enable: "true"}
    env_file: web.env
    environment: {LEVEL: 1}
    ports: ["80:80"]
    networks: {back: {aliases: [site]}}
    volumes: ["./uploads:/uploads", /cache, {type: tmpfs, target: /tmp}]
    depends_on: {db: {condition: service_healthy}}
    pre_start:
      - {image: busybox, user: root, command: [sh, -c, "chown $$OWNER /uploads"], volumes: [/scratch]}
      - {command: migrate --all, environment: [LEVEL=2]}
networks:
  back:`})
	expectServices(t, services, map[string]string{
		"db": "db", "web-pre-start": "taken",
		"web-pre-start-2": "busybox job user=root args=sh,-c,chown $OWNER /uploads env=LEVEL=1,MODE=live " +
			"mounts=:/scratch,app_web-cache:/cache,uploads:/uploads after=app_db:healthy",
		"web-pre-start-3": "app-web-pre-start-3 job args=migrate,--all env=LEVEL=2,MODE=live " +
			"mounts=app_web-cache:/cache,uploads:/uploads after=app_web-pre-start-2:completed_successfully",
		"web": "app-web args=serve env=LEVEL=1,MODE=live mounts=:/tmp,app_web-cache:/cache,uploads:/uploads " +
			"after=app_db:healthy,app_web-pre-start-3:completed_successfully",
	})
	hook := services["web-pre-start-3"]
	if hook.Build == nil || hook.Build.Context != services["web"].Build.Context {
		t.Errorf("got the build %v, want that of web", hook.Build)
	}
	networks := hook.Spec.Task.Networks
	if len(networks) != 1 || networks[0].Target != "app_back" || !slices.Equal(networks[0].Aliases, []string{"web-pre-start-3"}) {
		t.Errorf("got the networks %v, want that of web without its aliases", networks)
	}
	if len(hook.Spec.Endpoint.Ports) > 0 || hook.Spec.Annotations.Labels["traefik.enable"] != "" {
		t.Errorf("the one-shot service would get requests: %v", hook.Spec)
	}
}

func TestVolumesFromBecomesMounts(t *testing.T) {
	t.Parallel()
	services, _ := replaced(t, map[string]string{
		"db/compose.yml": `services: {db: {image: db, container_name: shop-db, volumes: ["./rows:/rows", "./conf:/conf:ro", /sockets]}}`,
		"compose.yml": `
include: [db/compose.yml]
services:
  web: {image: web, volumes: ["site:/site", "site:/conf"], volumes_from: [db], pre_start: [{command: seed}]}
  backup: {image: backup, volumes_from: ["web:ro"], depends_on: {web: {condition: service_healthy}}}
  named: {image: named, volumes_from: ["container:shop-db:rw"]}
volumes:
  site:`})
	const ofWeb = "mounts=app_db-sockets:/sockets,app_site:/conf,app_site:/site,db/rows:/rows after=app_db:started"
	expectServices(t, services, map[string]string{
		"db":            "db mounts=app_db-sockets:/sockets,db/conf:/conf:ro,db/rows:/rows",
		"named":         "named mounts=app_db-sockets:/sockets,db/conf:/conf:ro,db/rows:/rows after=app_db:started",
		"web":           "web " + ofWeb + ",app_web-pre-start:completed_successfully",
		"web-pre-start": "web job args=seed " + ofWeb,
		"backup":        "backup mounts=app_db-sockets:/sockets:ro,app_site:/conf:ro,app_site:/site:ro,db/rows:/rows:ro after=app_web:healthy",
	})
}

func TestJobsBecomeServices(t *testing.T) {
	t.Parallel()
	services, message := replaced(t, map[string]string{"compose.yml": `
services:
  db: {image: db}
jobs:
  tidy:
    image: tidy
    volumes: ["data:/data"]
    depends_on: [db]
    triggers: {schedule: ["*/5 * * * *", {cron: "@daily", timezone: Europe/Berlin, concurrency: queue}]}
  seed: {image: seed, triggers: {manual: true}}
  later: {image: later, profiles: [extra], triggers: {schedule: ["0 1 * * *"]}}
volumes:
  data:`})
	expectServices(t, services, map[string]string{
		"db": "db", "seed": "seed", "later": "later job schedule=0 1 * * *",
		"tidy":   "tidy job schedule=*/5 * * * * mounts=app_data:/data after=app_db:started",
		"tidy-2": "tidy job schedule=@daily zone=Europe/Berlin mounts=app_data:/data after=app_db:started",
	})
	for _, want := range []string{"swarmctl run seed", "profiles:\n      - manual", "tidy is in UTC", "queue has no equivalent"} {
		if !strings.Contains(message, want) {
			t.Errorf("%q is missing in:\n%s", want, message)
		}
	}
}

func TestNoDeployStartsAManualJob(t *testing.T) {
	t.Parallel()
	files := map[string]string{"compose.yml": `
services:
  web: {image: web}
  helper: {image: helper, profiles: [tools]}
jobs:
  seed: {image: seed, profiles: [tools], depends_on: [helper], triggers: {manual: true}}`}
	services, message := replacedWith(t, files, Options{Profiles: []string{"tools"}})
	expectServices(t, services, map[string]string{"web": "web", "helper": "helper"})
	if !strings.Contains(message, "swarmctl run --profile tools seed\n") {
		t.Errorf("the command lacks the profile:\n%s", message)
	}
	services, _ = replacedWith(t, files, Options{Profiles: []string{"tools"}, Targets: []string{"seed"}})
	expectServices(t, services, map[string]string{"web": "web", "helper": "helper", "seed": "seed after=app_helper:started"})
}

func TestJobThatAServiceAwaitsRunsAtADeploy(t *testing.T) {
	t.Parallel()
	services, _ := replacedWith(t, map[string]string{"compose.yml": `
services:
  web: {image: web, depends_on: {seed: {condition: service_completed_successfully}}}
jobs:
  seed: {image: seed, triggers: {manual: true}}`}, Options{})
	expectServices(t, services, map[string]string{"web": "web after=app_seed:completed_successfully", "seed": "seed job"})
}

func TestReplacementKeepsThePlacement(t *testing.T) {
	t.Parallel()
	services, _ := replaced(t, map[string]string{"compose.yml": `
services:
  db:
    image: db
    volumes: ["/srv/db:/data"]
    deploy: {placement: {constraints: ["node.hostname==${NODE:-b}"]}}
  web: {image: web, pre_start: [{command: a}], deploy: {placement: {constraints: [node.role==worker]}}}
  backup: {image: backup, volumes_from: [db], deploy: {placement: {constraints: [node.role==worker]}}}
  same: {image: same, volumes_from: [db], deploy: {placement: {constraints: [node.hostname==b]}}}`})
	expectServices(t, services, map[string]string{
		"db":            "db mounts=/srv/db:/data on=node.hostname==b",
		"web":           "web after=app_web-pre-start:completed_successfully on=node.role==worker",
		"web-pre-start": "web job args=a on=node.role==worker",
		"backup":        "backup mounts=/srv/db:/data after=app_db:started on=node.role==worker,node.hostname==b",
		"same":          "same mounts=/srv/db:/data after=app_db:started on=node.hostname==b",
	})
}

func TestReplacementShowsNoSecret(t *testing.T) {
	t.Parallel()
	services, message := replaced(t, map[string]string{
		".env":     "ONE=hush1\nTWO=hush2\nBARE=hush3\nTHREE=hush4\nENTRY=WHOLE=hush5\nEMPTY_KEY=hush6\n",
		"base.yml": `services: {base: {image: web, environment: {INHERITED: "${THREE}", EMPTY_KEY: }}}`,
		"web.env":  "FILED=hush7\n",
		"api/.env": "OWN=hush8\n", "api/compose.yml": `services: {api: {image: api, environment: {A: $OWN}, pre_start: [{command: a}]}}`,
		"compose.yml": `
include: [api/compose.yml]
services:
  web:
    extends: {file: base.yml, service: base}
    env_file: web.env
    environment: ["URL=postgres://app:${ONE}@db/app", BARE, "${ENTRY}", DB_PASSWORD=hush9, "API_TOKEN=${UNSET:-hush10}", PRICE=$$5]
    pre_start:
      - command: migrate --password ${TWO}
      - command: [seed, --token, hush11]`,
	}, "WEB_DB_PASSWORD=hush9", "WEB_API_TOKEN=hush10", "WEB_COMMAND=hush11", "WEB_WHOLE=hush5", "API_A=hush8")
	if strings.Contains(message, "hush") || !strings.Contains(message, "postgres://app:${ONE}@db/app") || !strings.Contains(message, "migrate --password ${TWO}") {
		t.Errorf("want variables in place of their values:\n%s", message)
	}
	for hook, parent := range map[string]string{"web-pre-start": "web", "web-pre-start-2": "web", "api-pre-start": "api"} {
		got, want := services[hook].Spec.GetTask().GetContainer().GetEnv(), services[parent].Spec.Task.GetContainer().Env
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", hook, got, want)
		}
	}
	for hook, want := range map[string]string{"web-pre-start": "[migrate --password hush2]", "web-pre-start-2": "[seed --token hush11]"} {
		if got := fmt.Sprint(services[hook].Spec.GetTask().GetContainer().GetArgs()); got != want {
			t.Errorf("%s: got %s, want %s", hook, got, want)
		}
	}
}

func TestReplacementHidesWhatAJobInherits(t *testing.T) {
	t.Parallel()
	services, message := replaced(t, map[string]string{".env": "ONE=hush1\n", "compose.yml": `
services: {db: {image: db}}
jobs:
  base: {image: a, environment: {A: $ONE}, triggers: {manual: true}}
  heir: {extends: base, triggers: {manual: true}}`}, "HEIR_A=hush1")
	if got := summary(services["heir"]); got != "a env=A=hush1" || strings.Contains(message, "hush") {
		t.Errorf("got %s from:\n%s", got, message)
	}
}
