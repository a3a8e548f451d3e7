package plan

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file finds a project that runs already under another name, mostly because its folder was renamed. A container keeps
// the files of such a folder, while its spec names a path that is gone, or that a symbolic link has replaced.

const inspectTimeout = 5 * time.Second

// namesake is a running container that may be a second copy of a new service. It has the same service name in its Compose
// file, and mounts a folder with another host path at the same target. For example, shop_db mounts /srv/shop/data, the
// user renames /srv/shop to /srv/store, and the new store_db would mount the same files.
type namesake struct {
	service *api.Service
	mount   *api.Mount
	// name is the namesake's service name in the swarm, or its container name if underCompose is set.
	name, project, folder string
	underCompose          bool
}

// checkSecondCopies reports each new service with a folder to which a namesake still writes.
func (s *Planner) checkSecondCopies(ctx context.Context, d *dryDeployment) {
	if s.Ask == nil || d.Options.Rollback {
		return
	}
	for _, machine := range claims.Paired(d.sim.Before) {
		namesakes := d.namesakesOn(machine.Engine)
		if len(namesakes) == 0 {
			continue
		}
		paths := s.inspectFolders(ctx, machine, namesakes)
		for _, other := range namesakes {
			if other.hasSameFiles(paths) {
				d.reportSecondCopy(other, machine.Engine)
			}
		}
	}
}

// reportSecondCopy adds a loss, which the user can accept if the folders differ after all. If the namesake is a Compose
// container of the same project, this is an ordinary migration, so the function adds the problem that Compose must stop
// instead.
func (d *dryDeployment) reportSecondCopy(other namesake, n *api.Node) {
	name := store.NameOf(other.service)
	if other.underCompose && other.project == d.Options.Name {
		writer := claims.ComposeFinding{Kind: claims.ComposeWrites, Container: other.name, Project: other.project, Data: other.folder, Node: n}
		d.untilComposeStops = append(d.untilComposeStops, composeNote{name, d.sim.secondWriter(writer)})
		return
	}
	if l := d.secondCopy(other, n); !slices.Contains(d.secondCopies[name], l) { // replicas may share the folder
		d.secondCopies[name] = append(d.secondCopies[name], l)
	}
}

// namesakesOn returns the namesakes of the new services that may run on n.
func (d *dryDeployment) namesakesOn(n *api.Node) (found []namesake) {
	if !d.sim.index().Reports(n) {
		return nil
	}
	for _, declared := range d.Services {
		name := declared.Spec.Annotations.Name
		svc := d.written[name]
		if _, existed := d.sim.Before.Services.Named(name); existed || svc == nil || !model.MeetsConstraints(n, svc.Spec.GetTask().GetPlacement()) {
			continue
		}
		for _, m := range lookup.MountsOf(svc.Spec.GetTask()) {
			if m.Type == api.Mount_BIND && !m.Readonly && claims.Listed(svc, m.Source) {
				found = slices.Concat(found, d.sim.namesakeTasks(svc, m, n), d.sim.namesakeContainers(svc, m, n))
			}
		}
	}
	return found
}

// namesakeTasks returns the namesakes in other stacks.
func (s *simulation) namesakeTasks(svc *api.Service, m *api.Mount, n *api.Node) (found []namesake) {
	for _, t := range slices.SortedFunc(s.Before.TasksOn(n.GetId()), model.ByCreation) {
		other, exists := s.Before.Services.Get(t.GetServiceId())
		if !exists || t.GetStatus().GetState() != api.TaskState_RUNNING {
			continue
		}
		stack, name := claims.StackOf(other), store.NameOf(other)
		key, inStack := strings.CutPrefix(name, stack+"_")
		if !inStack || !claims.HasKey(svc, key) {
			continue
		}
		for _, o := range lookup.MountsOf(t.GetSpec()) {
			if o.Type == api.Mount_BIND && !o.Readonly && isOtherFolderAt(m, o.Source, o.Target) {
				found = append(found, namesake{service: svc, mount: m, name: name, project: stack, folder: o.Source})
			}
		}
	}
	return found
}

// namesakeContainers returns the namesakes under Docker Compose.
func (s *simulation) namesakeContainers(svc *api.Service, m *api.Mount, n *api.Node) (found []namesake) {
	for _, c := range s.index().Inventory(n.GetId()).GetReport().GetComposeContainers() {
		for _, o := range c.Mounts {
			if claims.HasKey(svc, c.Service) && isOtherFolderAt(m, o.Source, o.Target) {
				found = append(found, namesake{service: svc, mount: m, name: c.Name, project: c.Project, folder: o.Source, underCompose: true})
			}
		}
	}
	return found
}

func isOtherFolderAt(m *api.Mount, source, target string) bool {
	return path.IsAbs(source) && source != m.Source && path.Clean(target) == path.Clean(m.Target)
}

// inspectFolders asks a machine about both folders of each namesake. It returns nil if the machine does not answer.
func (s *Planner) inspectFolders(ctx context.Context, machine pair.Machine, namesakes []namesake) *skep.NodeMounts {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	var paths []string
	for _, other := range namesakes {
		paths = append(paths, other.folder, other.mount.Source)
	}
	slices.Sort(paths)
	request := &skep.NodeInspectMounts{Paths: slices.Compact(paths)}
	reply, _ := s.Ask(ctx, machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_InspectMounts{InspectMounts: request}})
	return reply.GetMounts()
}

// hasSameFiles reports whether the new service's folder seems to be the namesake's folder: the new path exists, and the
// namesake's path is gone or resolves to the same folder.
func (o namesake) hasSameFiles(node *skep.NodeMounts) bool {
	if kind := node.GetPaths()[o.mount.Source]; kind == skep.NodePath_UNKNOWN || kind == skep.NodePath_MISSING {
		return false
	}
	if node.GetPaths()[o.folder] == skep.NodePath_MISSING {
		return true
	}
	resolve := func(folder string) string { return cmp.Or(node.GetLinkTargets()[folder], path.Clean(folder)) }
	return resolve(o.folder) == resolve(o.mount.Source)
}

func (d *dryDeployment) secondCopy(other namesake, n *api.Node) loss {
	who := fmt.Sprintf("service %s, which still writes to it as %.200s", other.name, other.folder)
	advice := fmt.Sprintf("if these are the files of that stack, run 'swarmctl -p %s up', or put 'name: %[1]s' at the top of the Compose file", other.project)
	if other.underCompose {
		who = fmt.Sprintf("container %s, which still writes to it as %.200s", other.name, other.folder)
		advice = adviceToMove(other.project)
	}
	if d.restricted {
		who, advice = "another project, which still writes to it", adviceWithoutNames
	}
	return loss{name: d.Options.Name + ":" + other.mount.Source, text: fmt.Sprintf(
		"the folder %.200s on %s seems to have been renamed, so this would start a second copy of %s, and two writers can destroy the data; %s",
		other.mount.Source, state.NodeName(n), who, advice)}
}

// copiesUnderOtherName returns a loss for each container that Compose has on the folder of a new service, in a project
// of another name.
func (d *dryDeployment) copiesUnderOtherName(old, svc *api.Service) (losses []loss) {
	if old != nil || svc == nil {
		return nil
	}
	for _, f := range d.sim.underCompose(svc) {
		isNamesake := f.Kind == claims.ComposeNamesake || f.Kind == claims.ComposeStoppedNamesake
		if !isNamesake || !d.sim.index().Reports(f.Node) {
			continue
		}
		who, advice := "container "+f.Container, adviceToMove(f.Project)
		if d.restricted {
			who, advice = "a container", adviceWithoutNames
		}
		losses = append(losses, loss{name: d.Options.Name + ":" + f.Data, text: fmt.Sprintf(
			"Compose has %s with the folder %.200s on %s, in a project of another name, and two writers can destroy the data; %s",
			who, f.Data, state.NodeName(f.Node), advice)})
	}
	return losses
}

const adviceWithoutNames = "if this is that project, give its name with -p"

func adviceToMove(project string) string {
	return fmt.Sprintf("if this is that project, run 'docker compose -p %s down' there, without --volumes, and then 'swarmctl -p %[1]s up'",
		escape.Argument(project))
}
