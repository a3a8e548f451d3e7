package deployclient

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/opencontainers/go-digest"
	"github.com/rogpeppe/go-internal/txtar"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/imagechoice"
	"skep/internal/project/compose"
	"skep/internal/state"
	"skep/model"
)

var recordImages = flag.Bool("record-images", false, "rewrite the results in testdata/images.txtar")

// TestImageChoices runs each case of testdata/images.txtar with every command that chooses images.
func TestImageChoices(t *testing.T) {
	t.Parallel()
	const file, separator = "testdata/images.txtar", "=>\n"
	cases, err := txtar.ParseFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range cases.Files {
		facts, want, _ := strings.Cut(string(c.Data), separator)
		got := chooseWithEveryCommand(t, facts)
		if got != want && !*recordImages {
			t.Errorf("%s: got\n%swant\n%s", c.Name, got, want)
		}
		cases.Files[i].Data = []byte(facts + separator + got)
	}
	if *recordImages {
		if err := os.WriteFile(file, txtar.Format(cases), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// chooseWithEveryCommand prints each result once, below the commands that have it.
func chooseWithEveryCommand(t *testing.T, facts string) string {
	commands := []string{
		"up", "plan", "up missing", "up never", "up always", "run", "deploy always", "deploy required", "deploy changed", "deploy never",
	}
	var results []string
	commandsWith := map[string][]string{}
	for _, command := range commands {
		result := newImageCase(t, facts).choose(t, command)
		if commandsWith[result] == nil {
			results = append(results, result)
		}
		commandsWith[result] = append(commandsWith[result], command)
	}
	var text strings.Builder
	for _, result := range results {
		fmt.Fprintf(&text, "%s:\n%s", strings.Join(commandsWith[result], ", "), result)
	}
	return text.String() + "\n"
}

// imageCase is a project, and a manager that answers from the facts of a case.
type imageCase struct {
	grpc.ClientConnInterface
	stack       *compose.Stack
	deployed    map[string]*api.ServiceSpec
	registry    map[string]string // digests by reference
	uses        []*skep.ImageUse
	nodes       []*api.Node
	rejected    []*skep.RejectedImage
	onNodes     []*skep.NodeTag
	dockerLeads bool
	unchanged   []string
	names       []string // pairs of a digest and its name

	mu      sync.Mutex
	lookups []string
}

func newImageCase(t *testing.T, facts string) *imageCase {
	c := &imageCase{stack: &compose.Stack{Name: "app"}, deployed: map[string]*api.ServiceSpec{}, registry: map[string]string{}}
	c.nodes = []*api.Node{{Id: "n1", Description: &api.NodeDescription{Platform: &api.Platform{Os: "linux", Architecture: "x86_64"}}}}
	for line := range strings.Lines(facts) {
		words := strings.Fields(regexp.MustCompile(`@\w+`).ReplaceAllStringFunc(line, c.digestNamed))
		options := map[string]string{}
		for _, word := range words {
			key, value, _ := strings.Cut(word, "=")
			options[key] = cmp.Or(value, "true")
		}
		c.add(t, words, options)
	}
	return c
}

func (c *imageCase) digestNamed(name string) string {
	full := "@" + digest.FromString(name).String()
	c.names = append(c.names, full[1:], name[1:])
	return full
}

func (c *imageCase) add(t *testing.T, words []string, options map[string]string) {
	switch words[0] {
	case "file":
		spec, policy := imageCaseSpec(words[1], words[2], words[2], options), options["pull_policy"]
		c.stack.Services = append(c.stack.Services, compose.Service{
			Spec: spec, PullsImage: policy == "always", KeepsImage: policy == "missing" || policy == "never", NeverPulls: policy == "never",
		})
		if options["job"] != "" {
			spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}}
		}
		if options["named"] != "" {
			c.stack.Targets = append(c.stack.Targets, spec.Annotations.Name)
		}
	case "deployed":
		tag, _, _ := strings.Cut(words[2], "@")
		spec := imageCaseSpec(words[1], words[2], cmp.Or(options["label"], tag), options)
		if tag != words[2] {
			spec.Task.Placement = &api.Placement{Platforms: []*api.Platform{{Architecture: "deployed"}}}
		}
		if options["pin"] != "" {
			spec.Task.Placement.Constraints = []string{"node.id==" + options["pin"]}
		}
		if options["job"] != "" {
			spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}}
			c.stack.Inactive = append(c.stack.Inactive, spec.Annotations.Name)
		}
		c.deployed[spec.Annotations.Name] = state.WithStackStopped(spec, options["stopped"] != "")
	case "registry":
		for _, image := range slices.Backward(words[1:]) {
			tag, sum, _ := strings.Cut(image, "@")
			c.registry[tag], c.registry[image] = sum, sum
		}
	case "compose", "ran", "restored":
		c.uses = append(c.uses, imageCaseUse(words, options, len(c.uses)))
	case "node":
		if words[1] != "n1" {
			c.nodes = append(c.nodes, &api.Node{Id: words[1]})
		}
		tag, sum, _ := strings.Cut(words[2], "@")
		c.onNodes = append(c.onNodes, &skep.NodeTag{NodeId: words[1], Tag: tag, Digests: strings.Fields(sum)})
	case "unchanged":
		c.unchanged = words[1:]
	case "rejected":
		c.rejected = append(c.rejected, &skep.RejectedImage{Digest: strings.TrimPrefix(words[1], "@")})
	case "leader":
		c.dockerLeads = true
	default:
		t.Fatalf("unknown fact %q", words[0])
	}
}

func imageCaseUse(words []string, options map[string]string, earlier int) *skep.ImageUse {
	tag, sum, _ := strings.Cut(strings.TrimPrefix(words[2], "unknown"), "@")
	use := &skep.ImageUse{
		Project: cmp.Or(options["project"], "app"), Tag: tag, Digests: strings.Fields(sum), MayBeLocal: options["unconfirmed"] != "",
		Sources: strings.Fields(strings.ReplaceAll(options["data"], ",", " ")),
		NodeId:  cmp.Or(options["on"], "n1"), Since: &timestamppb.Timestamp{Seconds: int64(earlier) + 1},
	}
	switch words[0] {
	case "compose":
		use.Compose, use.Service = true, words[1]
	case "ran":
		use.Service = use.Project + "_" + words[1]
	default:
		use.Restored, use.Sources = true, []string{words[1]}
	}
	return use
}

func imageCaseSpec(key, image, label string, options map[string]string) *api.ServiceSpec {
	container := &api.ContainerSpec{Image: image}
	for volume := range strings.FieldsFuncSeq(options["data"], func(r rune) bool { return r == ',' }) {
		container.Mounts = append(container.Mounts, &api.Mount{Type: api.Mount_VOLUME, Source: volume, Target: "/" + volume})
	}
	replicated := &api.ReplicatedService{Replicas: 1}
	if options["idle"] != "" {
		replicated.Replicas = 0
	}
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "app_" + key, Labels: map[string]string{compose.ImageLabel: label, model.StackLabel: "app"}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: replicated},
	}
}

func (c *imageCase) Invoke(_ context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	switch response := response.(type) {
	case *skep.ResolveImageResponse:
		if request.(*skep.ResolveImageRequest).CompareWith != "" {
			response.UnchangedPlatforms = c.unchanged
			return nil
		}
		c.resolve(strings.TrimPrefix(request.(*skep.ResolveImageRequest).Image, "docker.io/library/"), response)
	case *skep.ListComposeImagesResponse:
		for _, u := range c.uses {
			response.Predecessors = append(response.Predecessors,
				&skep.ComposePredecessor{Project: u.Project, Service: u.Service, Tag: u.Tag, Digests: u.Digests})
		}
	case *skep.GetImageHistoryResponse:
		if c.dockerLeads {
			return status.Error(codes.Unimplemented, method)
		}
		response.Rejected = c.rejected
		response.Uses, response.Tags = c.uses, c.describeTags(request.(*skep.GetImageHistoryRequest).Tags)
	case *api.ListServicesResponse:
		for _, spec := range c.deployed {
			response.Services = append(response.Services, &api.Service{Spec: spec})
		}
	case *api.ListNodesResponse:
		response.Nodes = c.nodes
	default:
		return status.Error(codes.Unimplemented, method)
	}
	return nil
}

// describeTags answers for every node but the one called "silent".
func (c *imageCase) describeTags(tags []string) (described []*skep.NodeTag) {
	for _, n := range c.nodes {
		for _, tag := range tags {
			switch i := slices.IndexFunc(c.onNodes, func(t *skep.NodeTag) bool { return t.NodeId == n.Id && t.Tag == tag }); {
			case n.Id == "silent":
			case i < 0:
				described = append(described, &skep.NodeTag{NodeId: n.Id, Tag: tag, Absent: true})
			default:
				described = append(described, c.onNodes[i])
			}
		}
	}
	return described
}

func (c *imageCase) resolve(image string, response *skep.ResolveImageResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lookups = append(c.lookups, image)
	if response.Digest = c.registry[image]; response.Digest == "" {
		response.Error = image + ": no answer"
		return
	}
	response.Platforms = []*skep.ResolveImageResponse_Platform{{Architecture: "registry"}, {Os: "linux", Architecture: "amd64"}}
}

// choose returns the images that a command chooses, with what it prints and looks up.
func (c *imageCase) choose(t *testing.T, command string) string {
	options := map[string]ImageOptions{
		"up missing":      {Mode: imagechoice.KeepDespitePolicy},
		"up never":        {Mode: imagechoice.PullNever},
		"up always":       {Mode: imagechoice.PullAlways, NeedsRegistry: true},
		"deploy always":   {Mode: imagechoice.Newest},
		"deploy required": {Mode: imagechoice.Newest, NeedsRegistry: true},
		"deploy changed":  {Mode: imagechoice.NewestIfChanged},
		"deploy never":    {Mode: imagechoice.Unresolved},
	}[command]
	purpose := ToDeploy
	if command == "plan" {
		purpose = ToCompare
	}
	steps, out := newTestClient(c)
	selection := &Selection{Stack: c.stack, Swarm: steps.Facts(t.Context(), "app"), idle: command == "run"}
	if selection.idle {
		for _, s := range c.stack.Services[1:] {
			c.stack.Inactive = append(c.stack.Inactive, s.Spec.Annotations.Name)
		}
		c.stack.Services = c.stack.Services[:1]
	}
	if resolved, err := steps.Images(t.Context(), selection, purpose, options); err != nil {
		fmt.Fprintln(out, "Error:", err)
	} else {
		steps.ExplainBareTags(resolved)
		describeImages(out, resolved)
	}
	if slices.Sort(c.lookups); len(c.lookups) > 0 {
		fmt.Fprintln(out, "looks up", strings.Join(c.lookups, ", "))
	}
	return regexp.MustCompile(`(?m)^.`).ReplaceAllString(strings.NewReplacer(c.names...).Replace(out.String()), "  $0")
}

func describeImages(out io.Writer, r *Resolved) {
	for _, s := range r.Services {
		fmt.Fprint(out, serviceKey(r.Name, s.Spec.Annotations.Name), " gets ", s.Spec.Task.GetContainer().GetImage())
		if platforms := s.Spec.Task.GetPlacement().GetPlatforms(); len(platforms) > 0 {
			fmt.Fprint(out, ", with the platforms from: ", platforms[0].Architecture)
		}
		fmt.Fprintln(out)
	}
	if len(r.UncheckedTags) > 0 {
		fmt.Fprintln(out, "leaves unchecked", strings.Join(r.UncheckedTags, ", "))
	}
}

func TestRejectedImageOfAOneShotServiceDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	const returned = "file migrate app:1\nfile web app:1\ndeployed migrate app:1@new\nregistry app:1@new app:1@old\n"
	const rejected = returned + "deployed web app:1@old\nrejected @new\n"
	edit := func(service string) *skep.StackChange {
		return &skep.StackChange{Kind: "service", Name: service, Fields: []*skep.FieldChange{{Path: "env"}}}
	}
	for name, c := range map[string]struct {
		facts  string
		change *skep.StackChange
		want   string
	}{
		"it is edited":            {rejected, edit("app_migrate"), "old old"},
		"it is started":           {rejected, &skep.StackChange{Kind: "service", Name: "app_migrate", Started: 1}, "old old"},
		"it is rerun":             {rejected, &skep.StackChange{Kind: "service", Name: "app_migrate", Rerun: true}, "old old"},
		"it does not run":         {rejected, edit("app_web"), "new old"},
		"new services":            {rejected + "file worker app:1\nfile seed app:1 job\n", edit("app_web"), "new old old old"},
		"it is not rejected":      {returned + "deployed web app:1@old\n", edit("app_migrate"), "new old"},
		"the user has pulled it":  {returned + "deployed web app:1@new\nrejected @new\n", edit("app_migrate"), "new new"},
		"another server keeps it": {rejected + "file db app:1\ndeployed db app:1@new\n", edit("app_migrate"), "new old new"},
	} {
		w := newImageCase(t, c.facts)
		w.stack.Services[1].DependsOn = []compose.Dependency{{Service: "app_migrate", Condition: compose.Completed}}
		steps, _ := newTestClient(w)
		selection := &Selection{Stack: w.stack, Swarm: steps.Facts(t.Context(), "app")}
		r, err := steps.Images(t.Context(), selection, ToDeploy, ImageOptions{})
		if err != nil {
			t.Fatal(err)
		}
		var digests []string
		for _, s := range cmp.Or(r.withImagesForNewTasks(&skep.StackPlan{Changes: []*skep.StackChange{c.change}}), r).Services {
			digests = append(digests, strings.TrimPrefix(imageOf(s.Spec), "app:1@"))
		}
		if got := strings.NewReplacer(w.names...).Replace(strings.Join(digests, " ")); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
