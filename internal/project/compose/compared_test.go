package compose

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/docker/go-units"
	"github.com/rogpeppe/go-internal/txtar"

	"skep/api"
	"skep/internal/testing/testhost"
	"skep/model"
)

// TestProjectsAgreeWithDockerCompose compares the specs of the projects in testdata/compared with the
// output of docker-compose config. It is not parallel, because it changes the working directory.
func TestProjectsAgreeWithDockerCompose(t *testing.T) {
	program, err := exec.LookPath("docker-compose")
	if err != nil {
		testhost.Lacks(t, "docker-compose")
	}
	for _, name := range []string{"shop", "parts"} {
		archive, err := txtar.ParseFile("testdata/compared/" + name + ".txtar")
		if err != nil {
			t.Fatal(err)
		}
		dir := filepath.Join(t.TempDir(), "My.Project")
		for _, f := range archive.Files {
			write(t, dir, f.Name, string(f.Data))
		}
		for run := range strings.Lines(string(archive.Files[0].Data)) {
			t.Run(name+" "+strings.TrimSpace(run), func(t *testing.T) {
				t.Chdir(dir)
				compareRun(t, program, strings.Fields(run))
			})
		}
	}
}

func compareRun(t *testing.T, program string, words []string) {
	t.Helper()
	o := Options{Compose: true, Env: []string{"HOME=" + t.TempDir()}}
	var args []string
	for i := 0; i < len(words); i++ {
		flag := map[string]*[]string{"--profile": &o.Profiles, "--env-file": &o.EnvFiles, "-c": &o.Files}[words[i]]
		if flag == nil {
			o.Env = append(o.Env, words[i])
			continue
		}
		*flag, args = append(*flag, words[i+1]), append(args, strings.Replace(words[i], "-c", "-f", 1), words[i+1])
		i++
	}
	var stderr bytes.Buffer
	c := exec.CommandContext(t.Context(), program, append(args, "config", "--format", "json")...)
	c.Env, c.Stderr = o.Env, &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &stderr)
	}
	var reference referenceProject
	if err := json.Unmarshal(bytes.ReplaceAll(out, []byte("$$"), []byte("$")), &reference); err != nil {
		t.Fatal(err)
	}
	stack, err := Load(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	got, want := factsOf(stack), reference.facts(t)
	if len(want) < 30 {
		t.Fatalf("docker-compose reports only %v", want)
	}
	for _, fact := range sortedKeys(got) {
		if !want[fact] {
			t.Errorf("only Skep: %s", fact)
		}
	}
	for _, fact := range sortedKeys(want) {
		if !got[fact] {
			t.Errorf("only docker-compose: %s", fact)
		}
	}
}

// facts is a set of statements about services.
type facts map[string]bool

func (f facts) about(service string) func(setting string, values ...any) {
	return func(setting string, values ...any) { f[fmt.Sprintf("%s %s %#v", service, setting, values)] = true }
}

// referenceProject is the output of docker-compose config. It does not use compose-go's types, so that a
// fault in them cannot be on both sides.
type referenceProject struct {
	Name                       string
	Services                   map[string]referenceService
	Networks, Volumes, Secrets map[string]struct{ Name string }
}

type referenceService struct {
	Image, Restart, User     string
	WorkingDir               string `json:"working_dir"`
	ContainerName            string `json:"container_name"`
	NetworkMode              string `json:"network_mode"`
	Command, Entrypoint, DNS []string
	Tmpfs, Links             []string
	GroupAdd                 []string `json:"group_add"`
	SecurityOpt              []string `json:"security_opt"`
	ExtraHosts               []string `json:"extra_hosts"`
	ReadOnly                 bool     `json:"read_only"`
	Environment              map[string]*string
	Labels                   map[string]string
	Networks                 map[string]*struct{}
	Scale                    int
	CPUs                     float64
	MemLimit                 int64 `json:"mem_limit,string"`
	MemReservation           int64 `json:"mem_reservation,string"`
	ShmSize                  int64 `json:"shm_size,string"`
	PidsLimit                int64 `json:"pids_limit"`
	Healthcheck              struct{ Test []string }
	Secrets                  []struct{ Source string }
	DependsOn                map[string]struct{ Condition Condition } `json:"depends_on"`
	Ports                    []struct {
		HostIP              string `json:"host_ip"`
		Published, Protocol string
		Target              uint32
	}
	Volumes []struct {
		Type, Source, Target string
		ReadOnly             bool `json:"read_only"`
	}
	Deploy struct {
		Replicas  int
		Resources struct {
			Limits struct {
				CPUs   float64
				Memory int64 `json:",string"`
			}
		}
	}
}

// facts applies the documented translation to the project.
func (p referenceProject) facts(t *testing.T) facts {
	t.Helper()
	f, jobs := facts{}, map[string]bool{}
	for _, s := range p.Services {
		for other, d := range s.DependsOn {
			jobs[other] = jobs[other] || d.Condition == Completed
		}
	}
	for name, s := range p.Services {
		add, limits := f.about(p.Name+"_"+name), s.Deploy.Resources.Limits
		add("container", s.Image, s.Entrypoint, s.Command, s.User, s.WorkingDir, s.ReadOnly, s.GroupAdd, s.DNS, s.Healthcheck.Test)
		add("resources", cmp.Or(s.CPUs, limits.CPUs), cmp.Or(s.MemLimit, limits.Memory), s.PidsLimit, s.MemReservation)
		add("mode", jobs[name], cmp.Or(s.Scale, s.Deploy.Replicas, 1))
		restart := map[string]string{"always": "ANY:0", "unless-stopped": "ANY:0", "on-failure:2": "ON_FAILURE:2"}[s.Restart]
		add("restart", cmp.Or(restart, map[bool]string{true: "NONE:0", false: "ON_FAILURE:0"}[jobs[name]]))
		for _, option := range s.SecurityOpt {
			add("security", strings.Replace(option, ":", "=", 1))
		}
		for variable, value := range s.Environment {
			if value != nil {
				variable += "=" + *value
			}
			add("env", variable)
		}
		for label, value := range s.Labels {
			add("label", label, value)
		}
		for _, entry := range s.ExtraHosts {
			host, address, _ := strings.Cut(entry, "=")
			add("host", address+" "+host)
		}
		for other, d := range s.DependsOn {
			add("after", p.Name+"_"+other, d.Condition)
		}
		for _, secret := range s.Secrets {
			add("secret", p.Secrets[secret.Source].Name)
		}
		p.addNetworkFacts(f, name)
		p.addMountFacts(t, add, s)
	}
	return f
}

func (p referenceProject) addNetworkFacts(f facts, name string) {
	s, add := p.Services[name], f.about(p.Name+"_"+name)
	if s.NetworkMode != "" {
		add("network", s.NetworkMode)
	}
	for key := range s.Networks {
		network := p.Networks[key].Name
		add("network", network)
		add("alias", network, name)
		add("alias", network, cmp.Or(s.ContainerName, name))
		for _, link := range s.Links {
			other, alias, _ := strings.Cut(link, ":")
			if _, shared := p.Services[other].Networks[key]; shared {
				f.about(p.Name+"_"+other)("alias", network, alias)
			}
		}
	}
	for _, port := range s.Ports {
		if address, _ := netip.ParseAddr(port.HostIP); !address.IsLoopback() {
			add("port", port.Published, port.Target, port.Protocol)
		}
	}
}

func (p referenceProject) addMountFacts(t *testing.T, add func(string, ...any), s referenceService) {
	t.Helper()
	for _, v := range s.Volumes {
		switch content, err := os.ReadFile(v.Source); {
		case v.Type == "volume":
			add("mount", v.Target, p.Volumes[v.Source].Name, v.ReadOnly, int64(0))
		case v.ReadOnly && err == nil:
			add("config", v.Target, string(content))
		default:
			add("mount", v.Target, v.Source, v.ReadOnly, int64(0))
		}
	}
	for _, entry := range s.Tmpfs {
		target, option, _ := strings.Cut(entry, ":size=")
		size, err := units.RAMInBytes(cmp.Or(option, "0"))
		if err != nil {
			t.Fatal(err)
		}
		add("mount", target, "", false, size)
	}
	if s.ShmSize > 0 {
		add("mount", "/dev/shm", "", false, s.ShmSize)
	}
}

func factsOf(stack *Stack) facts {
	f := facts{}
	for _, s := range stack.Services {
		add, task := f.about(s.Spec.Annotations.Name), s.Spec.Task
		c, limits := task.GetContainer(), task.Resources.GetLimits()
		add("container", c.Image, c.Command, c.Args, c.User, c.Dir, c.ReadOnly, c.Groups, c.DnsConfig.GetNameservers(), c.Healthcheck.GetTest())
		add("resources", float64(limits.GetNanoCpus())/1e9, limits.GetMemoryBytes(), c.PidsLimit, task.Resources.GetReservations().GetMemoryBytes())
		add("mode", model.Job(s.Spec), int(s.Spec.GetReplicated().GetReplicas()+s.Spec.GetReplicatedJob().GetTotalCompletions()))
		add("restart", fmt.Sprintf("%s:%d", task.Restart.Condition, task.Restart.MaxAttempts))
		for option, set := range map[string]bool{
			"no-new-privileges":   c.Privileges.NoNewPrivileges,
			"seccomp=unconfined":  c.Privileges.Seccomp.GetMode() == api.Privileges_SeccompOpts_UNCONFINED,
			"apparmor=unconfined": c.Privileges.Apparmor.GetMode() == api.Privileges_AppArmorOpts_DISABLED,
		} {
			if set {
				add("security", option)
			}
		}
		for _, entry := range c.Env {
			add("env", entry)
		}
		for label, value := range c.Labels {
			if label != model.StackLabel {
				add("label", label, value)
			}
		}
		for _, host := range c.Hosts {
			add("host", host)
		}
		for _, d := range s.DependsOn {
			add("after", d.Service, d.Condition)
		}
		for _, secret := range c.Secrets {
			add("secret", secret.SecretName)
		}
		for _, a := range task.Networks {
			add("network", a.Target)
			for _, alias := range a.Aliases {
				add("alias", a.Target, alias)
			}
		}
		for _, p := range s.Spec.Endpoint.Ports {
			add("port", strconv.Itoa(int(p.PublishedPort)), p.TargetPort, strings.ToLower(p.Protocol.String()))
		}
		for _, m := range c.Mounts {
			add("mount", m.Target, m.Source, m.Readonly, m.TmpfsOptions.GetSizeBytes())
		}
		for _, r := range c.Configs {
			i := slices.IndexFunc(stack.Configs, func(c Config) bool { return c.Spec.Annotations.Name == r.ConfigName })
			add("config", r.GetFile().Name, string(stack.Configs[i].Spec.Data))
		}
	}
	return f
}
