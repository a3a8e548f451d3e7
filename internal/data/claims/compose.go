package claims

import (
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/model/swarmname"
	"skep/store"
)

// OutsideSuffix ends the name of the Compose project in which docs/recipes.md keeps the services that a swarm cannot run.
const OutsideSuffix = "-outside"

// ComesFrom reports whether a Compose project is where svc has run before. Earlier releases could not run a service with
// host settings, and advised a second project for it.
func ComesFrom(svc *api.Service, project string) bool {
	stack := StackOf(svc)
	return stack != "" && (project == stack || project == stack+OutsideSuffix && state.HasHostSettings(svc.GetSpec().GetTask()))
}

// ComposeKind says how a container of Docker Compose concerns a task.
type ComposeKind int

const (
	// ComposeWrites is a container that runs the task's service a second time, on the same data.
	ComposeWrites ComposeKind = iota
	// ComposeSharesVolume is any other container of the project that writes to a volume of the task.
	ComposeSharesVolume
	// ComposeSharesFolder is any other container of the project that writes to the same folder in or beside the project's
	// own. Folders elsewhere do not count, because services may share them, such as a media library.
	ComposeSharesFolder
	// ComposeStopped would be ComposeWrites if it were started, which Docker does by itself with "restart: always".
	ComposeStopped
	// ComposeDuplicates is a container that runs the task's service a second time, without its data.
	ComposeDuplicates
	// ComposeRuns is a container that runs the task's service without the task's data, on a node that has not reported
	// the container as a duplicate of a task.
	ComposeRuns
	// ComposeNamesake is a container with the same Compose service name in a project of another name, as when the same
	// files run with another -p. The container writes either to exactly the task's folders, or to one of the task's
	// folders inside the other project's directory. Sharing any other folder, such as a media library, does not count.
	ComposeNamesake
	// ComposeStoppedNamesake would be ComposeNamesake if it were started.
	ComposeStoppedNamesake
)

// ComposeFinding is a container that Docker Compose has on the node of a task.
type ComposeFinding struct {
	Kind               ComposeKind
	Container, Project string
	// Data is the name of the volume, or the path of the task's bind mount. It is empty for ComposeDuplicates and ComposeRuns.
	Data string
	Node *api.Node
}

// UnderCompose returns the containers of Docker Compose that concern t if it runs on n, sorted by kind. They are those in
// the latest report, which is outdated unless [Index.Reports] is true.
func (x *Index) UnderCompose(s *store.Snapshot, n *api.Node, t *api.Task) []ComposeFinding {
	report := x.Inventory(n.GetId()).GetReport()
	if report == nil || model.NodeLost(n) {
		return nil
	}
	svc, _ := s.Services.Get(t.GetServiceId())
	var written []string
	for _, source := range writtenSources(s, t) {
		written = append(written, Mount{Source: source}.NameOn(n))
	}

	var found []ComposeFinding
	add := func(kind ComposeKind, container, project, data string) {
		isCovered := slices.ContainsFunc(found, func(f ComposeFinding) bool {
			return f.Container == container && (f.Kind == ComposeWrites || f.Data == data)
		})
		if !isCovered {
			found = append(found, ComposeFinding{Kind: kind, Container: container, Project: project, Data: data, Node: n})
		}
	}
	for _, c := range report.ComposeContainers {
		if data := commonData(svc, written, c); data != "" {
			add(ComposeWrites, c.Name, c.Project, data)
		}
	}
	for _, w := range x.outsideWritersOn(n, svc, t) {
		if ComesFrom(svc, w.Container.ComposeProject) {
			add(ComposeSharesVolume, w.Container.Name, w.Container.ComposeProject, w.Volume)
		}
	}
	for _, f := range report.ComposeFolders {
		if f.Writer != "" && ComesFrom(svc, f.Project) && slices.Contains(written, f.Path) {
			add(ComposeSharesFolder, f.Writer, f.Project, f.Path)
		}
	}
	for _, c := range report.StoppedComposeContainers {
		if data := commonData(svc, written, c); data != "" {
			add(ComposeStopped, c.Name, c.Project, data)
		}
	}
	addDuplicates := func(kind ComposeKind, containers []*skep.ComposeContainer) {
		for _, c := range containers {
			// The project with OutsideSuffix may have a separate service of the same name, such as a cache.
			if c.Project == StackOf(svc) && IsSameService(svc, c.Project, c.Service) {
				add(kind, c.Name, c.Project, "")
			}
		}
	}
	addDuplicates(ComposeDuplicates, report.ComposeDuplicates)
	addDuplicates(ComposeRuns, report.ComposeContainers)
	addNamesakes := func(kind ComposeKind, containers []*skep.ComposeContainer) {
		for _, c := range containers {
			if folder := folderOfNamesake(svc, written, c, report.ComposeFolders); folder != "" {
				add(kind, c.Name, c.Project, folder)
			}
		}
	}
	addNamesakes(ComposeNamesake, report.ComposeContainers)
	addNamesakes(ComposeStoppedNamesake, report.StoppedComposeContainers)
	return found
}

// folderOfNamesake returns the first of the folders of svc to which c can write as a [ComposeNamesake], or "".
func folderOfNamesake(svc *api.Service, written []string, c *skep.ComposeContainer, folders []*skep.ComposeFolder) string {
	if !HasKey(svc, c.Service) || IsSameService(svc, c.Project, c.Service) {
		return ""
	}
	shared := slices.DeleteFunc(slices.Clone(written), func(data string) bool {
		isSame := func(m *skep.WritableMount) bool { return path.Clean(m.Source) == path.Clean(data) }
		return !isBind(data) || !slices.ContainsFunc(c.Mounts, isSame)
	})
	hasOwnData := slices.ContainsFunc(c.Mounts, func(m *skep.WritableMount) bool {
		isData := !isBind(m.Source) || KindOf(nil, Bind(m.Source)).IsData()
		return isData && !slices.ContainsFunc(shared, func(data string) bool { return path.Clean(data) == path.Clean(m.Source) })
	})
	if len(shared) > 0 && len(shared) == len(written) && !hasOwnData {
		return shared[0]
	}
	for _, f := range folders {
		isOwn := f.Project == c.Project && f.Service == c.Service && Within(f.Path, f.ProjectPath)
		if isOwn && slices.Contains(shared, f.Path) {
			return f.Path
		}
	}
	return ""
}

// HasKey reports whether svc is the service that its Compose files list under the given key, as "shop_db" is for "db".
func HasKey(svc *api.Service, key string) bool {
	return store.NameOf(svc) == swarmname.OfService(StackOf(svc), key)
}

// commonData returns the first of the volumes and folders of svc to which c can write as the same service, or "".
func commonData(svc *api.Service, written []string, c *skep.ComposeContainer) string {
	if !IsSameService(svc, c.Project, c.Service) {
		return ""
	}
	for _, data := range written {
		if slices.ContainsFunc(c.Mounts, func(m *skep.WritableMount) bool { return overlaps(data, m.Source) }) {
			return data
		}
	}
	return ""
}

// IsSameService reports whether the given Compose project and service key refer to svc. The project must have the name
// of the stack of svc, with or without [OutsideSuffix].
func IsSameService(svc *api.Service, project, key string) bool {
	stack := StackOf(svc)
	isRelated := stack != "" && (project == stack || project == stack+OutsideSuffix)
	return isRelated && HasKey(svc, key)
}

// overlaps reports whether two volumes or folders have files in common.
func overlaps(a, b string) bool {
	if !isBind(a) || !isBind(b) {
		return a == b
	}
	a, b = path.Clean(a), path.Clean(b)
	return Within(a, b) || Within(b, a)
}
