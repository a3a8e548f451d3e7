package compose

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/pin"
)

func TestSpellingsOfAProjectFromAnotherMachine(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	for _, name := range []string{"data/.gitkeep", "conf/a.conf", "site/index.html", "init.sql"} {
		write(t, dir, name, "x")
	}
	const plain = `services:
  db:
    image: db
    volumes:
      - ./data:/data
      - ./conf:/conf
      - ./site:/site:ro
      - ./init.sql:/init.sql
`
	load := func(file string) *Stack {
		t.Helper()
		write(t, dir, "compose.yaml", file)
		stack, err := Load(t.Context(), Options{
			Compose: true, Files: []string{filepath.Join(dir, "compose.yaml")}, Env: []string{"PWD=" + dir, "HERE=."},
			Swarm: func(string) Swarm { return Swarm{Remote: true} },
		})
		if err != nil {
			t.Fatalf("%v in:\n%s", err, file)
		}
		return stack
	}
	want := load(plain).Services[0].Spec
	if c := want.Task.GetContainer(); len(c.Configs) != 3 || c.Mounts[0].Source != "shop_folder.data" {
		t.Fatalf("the usual spelling becomes %v", want)
	}
	for _, replacements := range [][]string{
		{"\n", "\r\n"},
		{"services:", "\ufeffservices:", "\n", "\r\n"},
		{"./", ".//"},
		{"./", "./conf/../"},
		{"./", "../shop/"},
		{"./", "$PWD/"},
		{"./", "${HERE}/"},
		{"./data:", "./data/:", "./conf:", "./conf/.:", "./site:", "./site/:"},
		{":/data", ":/data/", ":/conf", ":/conf/", ":/site", ":/site/"},
		{":/data", ":/data:rw", ":/conf", ":/conf:z", ":ro", ":ro,Z", ":/init.sql", ":/init.sql:cached"},
		{"./data:/data", "{type: bind, source: data, target: /data}", "./site:/site:ro", "{type: bind, source: site, target: /site, read_only: true}"},
	} {
		file := strings.NewReplacer(replacements...).Replace(plain)
		if got := load(file).Services[0].Spec; !proto.Equal(got, want) {
			t.Errorf("%q changes the service:\ngot  %v\nwant %v", replacements, got, want)
		}
	}
}

// loadFromLaptop loads the project in dir for a remote swarm that has the given services.
func loadFromLaptop(t *testing.T, dir string, deployed ...Service) *Stack {
	t.Helper()
	swarm := Swarm{Remote: true, Services: map[string]*api.ServiceSpec{}}
	for _, s := range deployed {
		swarm.Services[s.Spec.Annotations.Name] = s.Spec
	}
	stack, err := Load(t.Context(), Options{
		Compose: true, Files: []string{filepath.Join(dir, "compose.yaml")}, Swarm: func(string) Swarm { return swarm },
	})
	if err != nil {
		t.Fatal(err)
	}
	return stack
}

func TestVolumeOfAFolderHasItsLayout(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	write(t, dir, "compose.yaml", "services: {db: {image: db, volumes: [./data:/data, ./src:/src, ./missing:/missing]}}")
	write(t, dir, "data/uploads/.gitkeep", "")
	write(t, dir, "src/__init__.py", "")
	for name, mode := range map[string]os.FileMode{"data": 0o777 | os.ModeSticky, "data/uploads": 0o750, "src": 0o700} {
		if err := os.Chmod(filepath.Join(dir, name), mode); err != nil {
			t.Fatal(err)
		}
	}
	stack := loadFromLaptop(t, dir)
	var got []string
	for _, layout := range stack.Services[0].FolderLayouts {
		for _, d := range layout.Directories {
			got = append(got, fmt.Sprintf("%s %s %o", layout.Volume, d.Path, d.Mode))
		}
	}
	if want := "shop_folder.data . 1777, shop_folder.data uploads 750, shop_files.src . 700"; strings.Join(got, ", ") != want {
		t.Errorf("got the layouts %q, want %s", got, want)
	}
	aboutSrc := func(s *Stack) []Warning {
		return slices.DeleteFunc(s.Warnings, func(w Warning) bool { return !strings.Contains(w.Message, "/src") })
	}
	first, second := aboutSrc(stack), aboutSrc(loadFromLaptop(t, dir, stack.Services...))
	if len(first) != 1 || !first[0].Neutral || !strings.Contains(first[0].Message, "/src starts with that folder's owner") {
		t.Errorf("got %v, want one note that names the owner", first)
	}
	if !slices.Equal(first, second) {
		t.Errorf("the next deploy would show the note again, because it has become %v", second)
	}
}

func TestPrivateFilesAreNamedBeforeTheyAreFirstSent(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	for name, content := range map[string]string{
		"compose.yaml": "services: {db: {image: db, volumes: ['./conf:/conf:ro', './tls.pem:/tls.pem:ro']}}", ".gitignore": "*.local\n",
		"conf/app.conf": "x", "conf/app.local": "x", "tls.pem": "-----BEGIN EC PRIVATE KEY-----\n",
	} {
		write(t, dir, name, content)
	}
	if out, err := exec.CommandContext(t.Context(), "git", "init", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	stack := loadFromLaptop(t, dir)
	first, second := fmt.Sprint(stack.Warnings), fmt.Sprint(loadFromLaptop(t, dir, stack.Services...).Warnings)
	for _, want := range []string{"git ignores " + dir + "/conf/app.local, which", "tls.pem has a private key"} {
		if !strings.Contains(first, want) || strings.Contains(second, want) {
			t.Errorf("only the first deploy must warn that %q, got %s and then %s", want, first, second)
		}
	}
}

func TestARecoveryFileIsNeverSent(t *testing.T) {
	t.Parallel()
	const refusal = "/conf/keys.txt is a recovery file, which opens all backups and secrets, and would be sent as a config; move it out"
	for name, test := range map[string]struct {
		service, rest string
		remote        bool
		refusedAt     string
	}{
		"in a sent folder":     {service: "volumes: ['./conf:/conf:ro']", remote: true, refusedAt: "services.db.volumes"},
		"in a writable folder": {service: "volumes: ['.:/app']", remote: true, refusedAt: "services.db.volumes"},
		"as a single file":     {service: "volumes: ['./conf/keys.txt:/keys:ro']", refusedAt: "services.db.volumes"},
		"as a config":          {service: "configs: [keys]", rest: "configs: {keys: {file: conf/keys.txt}}", refusedAt: "configs.keys.file"},
		"as a secret":          {service: "secrets: [keys]", rest: "secrets: {keys: {file: conf/keys.txt}}", remote: true},
		"beside a sent file":   {service: "volumes: ['./conf/app.conf:/app.conf:ro']", remote: true},
	} {
		dir := filepath.Join(t.TempDir(), "shop")
		file := write(t, dir, "compose.yaml", "services: {db: {image: db, "+test.service+"}}\n"+test.rest)
		write(t, dir, "conf/app.conf", "x")
		write(t, dir, "conf/keys.txt", "x")
		swarm := Swarm{Remote: test.remote, Services: map[string]*api.ServiceSpec{}}
		options := Options{Compose: true, Files: []string{file}, Swarm: func(string) Swarm { return swarm }}
		deployed, err := Load(t.Context(), options)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		// It also counts if the service has a file of that name already.
		swarm.Services["shop_db"] = deployed.Services[0].Spec
		write(t, dir, "conf/keys.txt", "export SKEP_STATE_KEY=AGE-SECRET-KEY-1"+strings.Repeat("Q", 58)+"\r\n")
		_, err = Load(t.Context(), options)
		if test.refusedAt == "" {
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		if got := fmt.Sprint(err); strings.Count(got, refusal) != 1 || !strings.Contains(got, test.refusedAt) {
			t.Errorf("%s: got %s, want one refusal at %s", name, got, test.refusedAt)
		}
	}
}

func TestADeployOnAnotherManagerKeepsServicesWithTheirData(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	write(t, dir, "compose.yaml", `services:
  app: {image: app, volumes: [./data:/data, './conf:/conf:ro', 'static:/static']}
  cron: {image: app, volumes: ['./conf:/conf:ro', './jobs:/jobs:ro']}
  front: {image: app, volumes: ['./front:/front:ro', 'static:/static']}
  site: {image: app, volumes: ['./site:/site:ro']}
volumes: {static: }
`)
	for _, folder := range []string{"data", "conf", "jobs", "front", "site"} {
		write(t, dir, folder+"/file", "x")
	}
	load := func(swarm Swarm) *Stack {
		stack, err := Load(t.Context(), Options{
			Compose: true, Files: []string{filepath.Join(dir, "compose.yaml")}, Swarm: func(string) Swarm { return swarm },
		})
		if err != nil {
			t.Fatal(err)
		}
		return stack
	}
	onB := map[string]*api.ServiceSpec{}
	for _, s := range load(Swarm{}).Services {
		s.Spec.Task.Placement = &api.Placement{Constraints: []string{pin.To("b")}}
		onB[s.Spec.Annotations.Name] = s.Spec
	}
	dataOn := func(node string) []*skep.VolumeClaim {
		return []*skep.VolumeClaim{{Service: "shop_app", Slot: 1, Volume: dir + "/data", NodeId: node}}
	}
	for name, test := range map[string]struct {
		swarm Swarm
		// want has the nodes of the services.
		want string
	}{
		"restored on b":           {Swarm{Node: "a", Services: onB, Claims: dataOn("b")}, "b,b,b,a"},
		"removed after that":      {Swarm{Node: "a", Claims: dataOn("b")}, "b,a,b,a"},
		"deployed on b":           {Swarm{Node: "b", Services: onB, Claims: dataOn("b")}, "b,b,b,b"},
		"b has joined again as a": {Swarm{Node: "a", Services: onB, Claims: dataOn("a")}, "a,a,a,a"},
		"the folder was released": {Swarm{Node: "a", Services: onB}, "a,a,a,a"},
	} {
		var nodes []string
		for _, s := range load(test.swarm).Services {
			node := pin.Node(s.Spec.Task)
			nodes = append(nodes, node)
			if node != test.swarm.Node && len(s.LocalPaths) > 0 {
				t.Errorf("%s: %s mounts paths of two machines", name, s.Spec.Annotations.Name)
			}
		}
		if got := strings.Join(nodes, ","); got != test.want {
			t.Errorf("%s: got the nodes %q, want %q", name, got, test.want)
		}
	}
}

func TestAVolumeIsNotBoundToTheFolderOfAnotherManager(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "shop")
	write(t, dir, "pg/file", "x")
	write(t, dir, "compose.yaml", `services: {db: {image: db, volumes: ['pg:/pg']}}
volumes: {pg: {driver_opts: {type: none, o: bind, device: ./pg}}}`)
	swarm := Swarm{Node: "b", Claims: []*skep.VolumeClaim{{Service: "shop_db", Slot: 1, Volume: "shop_pg", NodeId: "b"}}}
	options := Options{Compose: true, Files: []string{filepath.Join(dir, "compose.yaml")}, Swarm: func(string) Swarm { return swarm }}
	stack, err := Load(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	deployed := stack.Services[0].Spec
	deployed.Task.Placement = &api.Placement{Constraints: []string{pin.To("b")}}
	swarm.Services = map[string]*api.ServiceSpec{"shop_db": deployed}
	if _, err := Load(t.Context(), options); err != nil {
		t.Errorf("on the same manager: %v", err)
	}
	swarm.Node = "a"
	if _, err := Load(t.Context(), options); err == nil || !strings.Contains(err.Error(), "its data are on another node") {
		t.Errorf("on another manager: got %v, want a refusal", err)
	}
}

func TestFileThatNeedsALabelStaysACopyUnderSELinux(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, dir, "users", "ann")
	const file = "services: {web: {image: web, volumes: ['./users:/users:ro,z']}}"
	for enforced, want := range map[bool]int{false: 1, true: 0} {
		service := loadShop(t, dir, file, true, Swarm{Node: "a", SELinux: enforced}).Services[0]
		if got := service.Mounts.GetLiveFiles(); len(got) != want {
			t.Errorf("with SELinux %t, the live files are %v", enforced, got)
		}
	}
}
