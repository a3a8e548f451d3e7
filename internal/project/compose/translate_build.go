package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/paths"
	spec "github.com/compose-spec/compose-go/v2/types"
)

// Build says how docker build makes the image of a project's service.
type Build struct {
	// Service is the key of the service, and ID a name for the build that is valid in an image's name.
	Service, ID string
	// Image is the name that Compose would give the image.
	Image string
	// Always is set if the service names no image to pull, or has the pull policy build.
	Always bool
	// Platforms limits the platforms, unless it is empty.
	Platforms []string
	// Context, Flags and Env are for docker build. Inline is the Dockerfile, if Flags read it from standard input.
	Context, Inline string
	Flags, Env      []string
	NeedsBuildKit   bool
	// Sources lists the local files and folders from which it is built.
	Sources []string
	// Dockerfile is the path of a Dockerfile on this machine, or empty.
	Dockerfile string
	// NoSources lists the env_file paths and the writable mounted paths of all services, which may be inside Sources.
	NoSources []string
	// After holds the builds whose images this one needs as contexts.
	After []*Build
	// Variables names the variables that have given its arguments a value, and Unset those that leave a gap in one.
	Variables, Unset []string
	// Omitted names the arguments and secrets that it does not get. That matters only if it runs.
	Omitted []Warning
}

// translateBuilds takes the build sections out of the project, and names the images that have no name.
func (t *translator) translateBuilds(services map[string]serviceTranslator) {
	builds := map[string]*Build{}
	for _, name := range sortedKeys(services) {
		if s := services[name]; s.Build != nil {
			s.extras.build = t.buildOf(*s.ServiceConfig, builds)
			s.Image, s.Build, s.Platform = s.extras.build.Image, nil, ""
			if s.PullPolicy == spec.PullPolicyBuild {
				s.PullPolicy = ""
			}
		}
	}
}

func (t *translator) buildOf(s spec.ServiceConfig, builds map[string]*Build) *Build {
	if b := builds[s.Name]; b != nil {
		return b
	}
	key := "services." + s.Name + ".build"
	c, defaultImage := s.Build, strings.ToLower(t.name+"-"+s.Name)
	b := &Build{
		Service: s.Name, ID: fmt.Sprintf("%.6x", sha256.Sum256([]byte(t.name+"/"+s.Name))), Image: cmp.Or(s.Image, defaultImage),
		Always: s.Image == "" || s.PullPolicy == spec.PullPolicyBuild, Platforms: c.Platforms,
		Context: t.contextPath(cmp.Or(c.Context, ".")), Inline: c.DockerfileInline, NoSources: t.runtimePaths(),
	}
	if builds[s.Name] = b; s.Platform != "" {
		b.Platforms = []string{s.Platform}
	}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				b.Flags = append(b.Flags, "--"+flag+"="+value)
			}
		}
	}
	addSource := func(path string) {
		if !isRemote(path) {
			b.Sources = append(b.Sources, path)
		}
	}
	addSource(b.Context)
	switch {
	case b.Inline != "":
		add("file", "-")
	case isRemote(b.Context):
		add("file", c.Dockerfile)
	case c.Dockerfile != "":
		add("file", resolve(b.Context, c.Dockerfile))
		addSource(resolve(b.Context, c.Dockerfile))
	}
	if b.Inline == "" && !isRemote(b.Context) {
		b.Dockerfile = resolve(b.Context, cmp.Or(c.Dockerfile, "Dockerfile"))
	}
	omit := func(setting, variable, what string) {
		message := fmt.Sprintf("the variable %.80s is not set, so the build does not get %.100s", variable, what)
		b.Omitted = append(b.Omitted, Warning{Source: t.at(join(key, setting)), Message: message})
	}
	args := c.Args.Resolve(t.lookupEnv).ToMapping()
	for _, name := range sortedKeys(args) {
		add("build-arg", name+"="+args[name])
	}
	for _, name := range t.passedArguments(s.Name) {
		if _, resolved := args[name]; !resolved {
			omit("args", name, "that argument")
		}
	}
	b.Variables, b.Unset = t.argumentVariables(s.Name, args)
	t.dropUnapplied(placeOfService(s.Name).below("build"), t.merged(s.Name)["build"])
	for _, name := range sortedKeys(c.Labels) {
		add("label", name+"="+c.Labels[name])
	}
	for _, name := range sortedKeys(c.Ulimits) {
		u := c.Ulimits[name]
		add("ulimit", fmt.Sprintf("%s=%d:%d", name, cmp.Or(u.Single, u.Soft), cmp.Or(u.Single, u.Hard)))
	}
	add("target", c.Target)
	add("network", c.Network)
	add("tag", c.Tags...)
	add("cache-from", c.CacheFrom...)
	add("add-host", slices.Sorted(slices.Values(c.ExtraHosts.AsList(":")))...)
	if c.ShmSize > 0 {
		add("shm-size", fmt.Sprint(int64(c.ShmSize)))
	}
	if c.NoCache {
		add("no-cache", "true")
	}
	if c.Pull {
		add("pull", "true")
	}

	classic := len(b.Flags)
	add("cache-to", c.CacheTo...)
	add("no-cache-filter", c.NoCacheFilter...)
	add("allow", c.Entitlements...)
	if c.Privileged {
		add("allow", "security.insecure")
	}
	for _, ssh := range c.SSH {
		if ssh.Path == "" {
			add("ssh", ssh.ID)
		} else {
			add("ssh", ssh.ID+"="+t.localPath(ssh.Path))
		}
	}
	for _, use := range c.Secrets {
		id, secret := "id="+cmp.Or(use.Target, use.Source), t.project.Secrets[use.Source]
		switch value, set := t.lookupEnv(secret.Environment); {
		case secret.File != "":
			add("secret", id+",src="+t.localPath(secret.File))
		case set || secret.Content != "":
			add("secret", id+",env="+secret.Environment)
			b.Env = append(b.Env, secret.Environment+"="+cmp.Or(secret.Content, value))
		case secret.Environment == "":
			t.failf(key+".secrets", "secret %.80q needs a file or an environment variable", use.Source)
		default:
			omit("secrets", secret.Environment, "the secret "+use.Source)
		}
	}
	for _, name := range sortedKeys(c.AdditionalContexts) {
		source := c.AdditionalContexts[name]
		if service, named := strings.CutPrefix(source, spec.ServicePrefix); !named {
			source = t.contextPath(source)
			addSource(source)
		} else if other := t.project.AllServices()[service]; other.Build != nil {
			base := t.buildOf(other, builds)
			source, b.After = "docker-image://"+base.Image, append(b.After, base)
		}
		add("build-context", name+"="+source)
	}
	b.NeedsBuildKit = len(b.Flags) > classic
	return b
}

// runtimePaths returns the result for [Build.NoSources].
func (t *translator) runtimePaths() (paths []string) {
	for _, name := range sortedKeys(t.written) {
		s := t.written[name]
		for _, f := range s.EnvFiles {
			paths = append(paths, t.localPath(f.Path))
		}
		for _, v := range s.Volumes {
			device := t.project.Volumes[v.Source].DriverOpts["device"]
			switch {
			case v.ReadOnly:
			case v.Type == spec.VolumeTypeBind:
				paths = append(paths, t.localPath(v.Source))
			case v.Type == spec.VolumeTypeVolume && device != "": // a volume that binds a folder
				paths = append(paths, t.localPath(device))
			}
		}
	}
	return paths
}

func isRemote(context string) bool {
	return strings.Contains(context, "://") || strings.HasPrefix(context, "git@") || strings.HasPrefix(context, "github.com/")
}

func (t *translator) contextPath(context string) string {
	if isRemote(context) {
		return context
	}
	return t.path(paths.ExpandUser(context))
}
