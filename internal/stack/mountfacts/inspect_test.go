package mountfacts_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/access/userport/guard"
	"skep/internal/stack/mountfacts"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

func TestNodesAreAskedBeforeARegistryWhichIsReadOnce(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	ofNode, ofRegistry := &skep.ImageVolumes{Paths: []string{"/node"}}, &skep.ImageVolumes{Paths: []string{"/registry"}}
	var read []string
	in := &mountfacts.Inspector{
		Store: f.Store, Check: guard.CheckService,
		Ask: func(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
			if paths := m.GetInspectMounts().GetPaths(); !slices.Equal(paths, []string{"/srv"}) {
				t.Errorf("the node was asked about %q", paths)
			}
			return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: &skep.NodeMounts{
				Images: map[string]*skep.ImageVolumes{"pulled@digest": ofNode},
				Paths:  map[string]skep.NodePath_Kind{"/srv": skep.NodePath_MISSING},
			}}}, nil
		},
		Read: func(_ context.Context, c *api.ContainerSpec, _ []string) *skep.ImageVolumes {
			read = append(read, c.Image)
			return ofRegistry
		},
	}
	for image, want := range map[string]*skep.ImageVolumes{"pulled@digest": ofNode, "new@digest": ofRegistry, "unresolved": nil} {
		spec := stacktest.ContainerService(image, image, 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Task.GetContainer().Mounts = []*api.Mount{{Source: "/srv"}, {Source: "/project/new"}, {Source: "/run/docker.sock"}}
		service := &skep.StackService{Spec: spec, CreatedFolders: []string{"/project/new"}}
		for range 2 {
			in.Inspect(t.Context(), []*skep.StackService{service})
		}
		paths := []*skep.NodePath{{NodeId: "n0", Path: "/srv", Kind: skep.NodePath_MISSING}}
		if !proto.Equal(service.MountFacts, &skep.MountFacts{Image: want, Paths: paths}) {
			t.Errorf("%s: got %v", image, service.MountFacts)
		}
	}
	if !slices.Equal(read, []string{"new@digest"}) {
		t.Errorf("read %q from a registry", read)
	}
}

func TestFolderVolumesWithFilesOfTheDeployedImage(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	withImage := func(image string) *skep.StackPart {
		spec := stacktest.ContainerService("app_web", image, 1)
		for _, name := range []string{"data", "public"} {
			c := spec.Task.GetContainer()
			c.Mounts = append(c.Mounts, &api.Mount{Type: api.Mount_VOLUME, Source: "app_folder." + name, Target: "/" + name})
		}
		return stacktest.ServicePart(spec)
	}
	f.MustApply(withImage("web:1"))
	f.Report("n0", &skep.ReportedVolume{Name: "app_folder.data"}, &skep.ReportedVolume{Name: "app_folder.public"})
	in := &mountfacts.Inspector{Store: f.Store, Check: guard.CheckService, Ask: func(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
		reply := &skep.NodeMounts{Images: map[string]*skep.ImageVolumes{}}
		for _, query := range m.GetInspectMounts().GetImages() {
			if query.Image == "web:1" {
				reply.Images[query.Service] = &skep.ImageVolumes{WithFiles: []string{"/public"}}
			}
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: reply}}, nil
	}}
	for image, want := range map[string][]string{"web:1": nil, "web:2": {"/public"}} {
		part := withImage(image)
		in.Inspect(t.Context(), []*skep.StackService{part.GetService()})
		if got := part.GetService().MountFacts.SeededFolders; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", image, got, want)
		}
		if want != nil {
			stacktest.ExpectWarning(t, f.MustPlan(part), "volume app_folder.public keeps the files that an earlier image had")
		}
	}
}

func TestNamedVolumesThatHideANewBuild(t *testing.T) {
	t.Parallel()
	const static = "/app/static"
	mounting := func(name, image, target string, command ...string) *skep.StackPart {
		spec := stacktest.ContainerService(name, image, 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "app_static", Target: target}}
		spec.Task.GetContainer().Command = command
		return stacktest.ServicePart(spec)
	}
	for name, c := range map[string]struct {
		target, before, after string
		isPulled, isDeclared  bool
		other                 *skep.StackPart
		warns                 bool
	}{
		"changed":           {target: static, before: "a", after: "b", warns: true},
		"unchanged":         {target: static, before: "a", after: "a"},
		"was empty":         {target: static, after: "b"},
		"is empty":          {target: static, before: "a"},
		"pulled":            {target: static, before: "a", after: "b", isPulled: true},
		"database":          {target: "/var/lib/mysql", before: "a", after: "b"},
		"data":              {target: "/app/data", before: "a", after: "b"},
		"VOLUME of its own": {target: static, before: "a", after: "b", isDeclared: true},
		"shared VOLUME":     {target: static, before: "a", after: "b", isDeclared: true, other: mounting("app_front", "nginx", "/www"), warns: true},
		"copied":            {target: static, before: "a", after: "b", other: mounting("app_copy", "copy", "/volume", "cp", "-a", static+"/.", "/volume")},
	} {
		f := stacktest.New(t, 1)
		digest := "@sha256:" + strings.Repeat("0", 64)
		files := map[string]string{"web:1" + digest: c.before, "web:2" + digest: c.after}
		f.MustApply(mounting("app_web", "web:1"+digest, c.target))
		f.Report("n0", &skep.ReportedVolume{Name: "app_static"})
		in := &mountfacts.Inspector{Store: f.Store, Check: guard.CheckService}
		in.Ask = func(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
			reply := &skep.NodeMounts{Images: map[string]*skep.ImageVolumes{}}
			for _, query := range m.GetInspectMounts().GetImages() {
				if len(query.Folders) > 0 && files[query.Image] != "" {
					reply.Images[query.Service] = &skep.ImageVolumes{WithFiles: query.Folders}
				}
			}
			return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: reply}}, nil
		}
		in.Read = func(_ context.Context, container *api.ContainerSpec, examined []string) *skep.ImageVolumes {
			if len(examined) > 0 && c.before == "" {
				t.Errorf("%s: read the layers for an empty path", name)
			}
			image := &skep.ImageVolumes{Fingerprints: map[string]string{c.target: files[container.Image]}}
			if c.isDeclared {
				image.Paths = []string{c.target}
			}
			return image
		}
		web := mounting("app_web", "web:2"+digest, c.target)
		web.GetService().Buildable = !c.isPulled
		services := []*skep.StackService{web.GetService()}
		if c.other != nil {
			services = append(services, c.other.GetService())
		}
		in.Inspect(t.Context(), services)
		if got := web.GetService().MountFacts.SeededFolders; (len(got) > 0) != c.warns {
			t.Errorf("%s: got %q", name, got)
		}
		if !c.warns {
			continue
		}
		parts, advice := []*skep.StackPart{web}, "remove that mount"
		if c.other != nil {
			parts, advice = append(parts, c.other), "overwrite them at each deploy"
		}
		stacktest.ExpectWarning(t, f.MustPlan(parts...), "its build has changed the files at /app/static, but volume app_static hides them; "+
			"that is right if the volume has data; if it has only files of the build, "+advice)
	}
}

func TestNodesAreAskedOnlyAboutWhatTheCallerMayDeploy(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	var asked []string
	in := &mountfacts.Inspector{Store: f.Store, Check: guard.CheckService}
	in.Ask = func(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
		asked = append(asked, m.GetInspectMounts().GetPaths()...)
		for _, query := range m.GetInspectMounts().GetImages() {
			asked = append(asked, query.Service)
		}
		return &skep.NodeMessage{}, nil
	}
	service := func(stack, name string, mounts ...*api.Mount) *skep.StackService {
		spec := stacktest.ContainerService(stack+"_"+name, "web", 1)
		spec.Annotations.Labels = map[string]string{model.StackLabel: stack, state.ComposeLabel: "true"}
		spec.Task.Networks = []*api.NetworkAttachmentConfig{{Target: stack + "_new"}}
		spec.Task.GetContainer().Mounts = mounts
		return &skep.StackService{Spec: spec}
	}
	user := &rights.Caller{Name: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"app"}}}
	in.Inspect(rights.With(t.Context(), user), []*skep.StackService{
		service("app", "web"), service("app", "bind", &api.Mount{Source: "/srv/private", Target: "/x"}), service("other", "web"),
	})
	if !slices.Equal(asked, []string{"app_web"}) {
		t.Errorf("the node was asked about %q", asked)
	}
}

func TestOnlyTheFilesOfTheProjectsOwnBuildAreExamined(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	read := func(_ context.Context, c *api.ContainerSpec, examined []string) *skep.ImageVolumes {
		image := &skep.ImageVolumes{Paths: []string{"/data", "/tmp"}}
		if len(examined) == 0 {
			return image
		}
		if !slices.Equal(examined, []string{"/data", "/modules"}) {
			t.Errorf("examined %q", examined)
		}
		if c.Image == "unreadable@digest" {
			return nil
		}
		image.Fingerprints = map[string]string{"/modules": "0123456789abcdef"}
		return image
	}
	in := &mountfacts.Inspector{Store: f.Store, Check: guard.CheckService, Read: read}
	for image, want := range map[string]*skep.ImageVolumes{
		"pulled@digest":     {},
		"built@digest":      {Fingerprints: map[string]string{"/modules": "0123456789ab"}},
		"unreadable@digest": {Unexamined: []string{"/data", "/modules"}},
	} {
		spec := stacktest.ContainerService("app_web", image, 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Target: "/modules"}}
		service := &skep.StackService{Spec: spec, Buildable: image != "pulled@digest"}
		in.Inspect(t.Context(), []*skep.StackService{service})
		if want.Paths = []string{"/data", "/tmp"}; !proto.Equal(service.MountFacts.Image, want) {
			t.Errorf("%s: got %v, want %v", image, service.MountFacts.Image, want)
		}
	}
}

func TestNodeModulesOfAPulledImageAreNotData(t *testing.T) {
	t.Parallel()
	const fingerprint = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	in := &mountfacts.Inspector{
		Store: stacktest.New(t, 1).Store, Check: guard.CheckService,
		Read: func(_ context.Context, _ *api.ContainerSpec, paths []string) *skep.ImageVolumes {
			image := &skep.ImageVolumes{Paths: []string{"/app/node_modules", "/app/uploads"}, Fingerprints: map[string]string{}}
			for _, p := range paths {
				image.Fingerprints[p] = fingerprint
			}
			return image
		},
	}
	spec := stacktest.ContainerService("app_web", "app@digest", 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	service := &skep.StackService{Spec: spec}
	in.Inspect(t.Context(), []*skep.StackService{service})
	if got := service.MountFacts.GetImage().GetFingerprints(); len(got) != 1 || got["/app/node_modules"] == "" {
		t.Errorf("the paths that a build fills are %v", got)
	}
}

func TestFilesOfAPulledImageAtThePathsOfAStartFirstService(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.Report("n0")
	in := &mountfacts.Inspector{Store: f.Store, Check: guard.CheckService}
	in.Ask = func(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
		reply := &skep.NodeMounts{Images: map[string]*skep.ImageVolumes{}}
		for _, query := range m.GetInspectMounts().GetImages() {
			if query.Image != "local@digest" {
				continue
			}
			reply.Images[query.Service] = &skep.ImageVolumes{Paths: []string{"/db"}}
			if slices.Contains(query.Folders, "/app/.next") {
				reply.Images[query.Service] = &skep.ImageVolumes{WithFiles: []string{"/app/.next"}}
			}
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: reply}}, nil
	}
	in.Read = func(_ context.Context, c *api.ContainerSpec, examined []string) *skep.ImageVolumes {
		if len(examined) == 0 {
			return &skep.ImageVolumes{Paths: []string{"/db"}}
		}
		if c.Image != "remote@digest" {
			return nil
		}
		return &skep.ImageVolumes{Fingerprints: map[string]string{"/app/.next": "0123456789abcdef"}}
	}
	for image, want := range map[string]*skep.ImageVolumes{
		"local@digest":      {WithFiles: []string{"/app/.next"}},
		"remote@digest":     {WithFiles: []string{"/app/.next"}},
		"unreadable@digest": {Unexamined: []string{"/app/.next", "/uploads"}},
	} {
		spec := stacktest.ContainerService("app_web", image, 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Target: "/app/.next"}, {Type: api.Mount_VOLUME, Target: "/uploads"}}
		service := &skep.StackService{Spec: spec}
		in.Inspect(t.Context(), []*skep.StackService{service})
		if want.Paths = []string{"/db"}; !proto.Equal(service.MountFacts.Image, want) {
			t.Errorf("%s: got %v, want %v", image, service.MountFacts.Image, want)
		}
	}
}
