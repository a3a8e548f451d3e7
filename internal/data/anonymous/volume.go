package anonymous

import (
	"fmt"
	"path"
	"regexp"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/model/template"
	"skep/store"
)

// SubstantialBytes is how much a task must have written to an anonymous volume for health and moves to call it data.
const SubstantialBytes = 256 << 10

var anonymousName = regexp.MustCompile(`^[0-9a-f]{64}$`)

// IsVolumeName reports whether an engine has chosen the name of a volume.
func IsVolumeName(name string) bool { return anonymousName.MatchString(name) }

// IsVolumeDirectory reports whether an engine keeps the files of an anonymous volume in dir.
func IsVolumeDirectory(dir string) bool {
	return path.Base(dir) == "_data" && IsVolumeName(path.Base(path.Dir(dir)))
}

// Volume is an anonymous volume of a running task, or one that its project's build fills, as its node reports it.
type Volume struct {
	*skep.WritableMount
	Container *skep.TaskContainer
	Task      *api.Task
	Node      *api.Node
}

// VolumesOf returns the anonymous volumes of t outside of temporary paths. complete is false if t may have others.
func VolumesOf(s *store.Snapshot, x *claims.Index, t *api.Task) (found []Volume, complete bool) {
	n, _ := s.Nodes.Get(t.GetNodeId())
	if !x.Reports(n) {
		return nil, false
	}
	report := x.Inventory(n.GetId()).GetReport()
	for _, c := range report.Containers {
		if c.TaskId != t.GetId() {
			continue
		}
		for _, m := range c.Mounts {
			isAnonymous := m.Anonymous && !claims.Temporary(m.Target) && MountAt(t.GetSpec(), m.Target).GetSource() == ""
			if isAnonymous || imagevolume.IsBuilt(m.Source) {
				found = append(found, Volume{WritableMount: m, Container: c, Task: t, Node: n})
			}
		}
		return found, true
	}
	return nil, report.ContainersComplete
}

// IsBuilt reports whether the project's build fills the volume. It lasts until that changes its files.
func (v Volume) IsBuilt() bool { return imagevolume.IsBuilt(v.Source) }

// Expand returns the name that the source of a mount has for the task.
func (v Volume) Expand(source string) string {
	name, _ := template.New(v.Task, template.NodeOf(v.Node.GetId(), v.Node.GetDescription())).Expand(source) // the spec was checked
	return name
}

// HowToCopy returns the step that copies the data to a new volume, or to a folder if the name is an absolute path.
// The container stays paused, so that it accepts no write that the copy lacks.
func (v Volume) HowToCopy(name string) string {
	commands, copying := copySteps(v.Directory, name)
	if v.Container.State != skep.TaskContainer_PAUSED {
		commands = append(commands, "docker pause "+v.Container.Name)
	}
	step := fmt.Sprintf("run '%s' as root on %s", strings.Join(append(commands, copying...), " && "), state.NodeName(v.Node))
	if path.IsAbs(name) {
		step += " (it copies only to an empty folder, so remove what a failed copy has left)"
	}
	return step
}

// copySteps returns the shell commands that copy the directory of a volume: those that only check, and those that copy.
// A plan takes the volume as proof of the copy, so it is created last. They fail and change nothing if the destination
// is in use or has files.
func copySteps(dir, name string) (checks, copying []string) {
	if path.IsAbs(name) {
		folder := escape.Argument(name)
		return []string{"! ls -A " + folder + " 2>/dev/null | grep -vx -e lost+found -e .gitkeep"}, []string{"cp -a " + escape.Argument(dir+"/.") + " " + folder}
	}
	stage, destination := escape.Argument(dir+".copy"), escape.Argument(siblingDirectory(dir, name))
	return []string{failIfUsed(name), "! ls -A " + destination + " 2>/dev/null | grep ."},
		[]string{"cp -aT " + escape.Argument(dir) + " " + stage, "docker volume create " + escape.Argument(name), "mv -T " + stage + " " + destination}
}

// failIfUsed returns a shell command that lists the running containers with a volume, and fails if there is one.
func failIfUsed(name string) string {
	return "! docker ps -q --filter volume=" + escape.Argument(name) + " | grep ."
}

// siblingDirectory returns the directory of a volume on the engine that has another one in dir.
func siblingDirectory(dir, name string) string {
	return path.Join(path.Dir(path.Dir(dir)), name, path.Base(dir))
}

// SuggestedSource returns the name of the volume that [HowToMount] gives a path.
func SuggestedSource(spec *api.ServiceSpec, target string) string {
	name := spec.GetAnnotations().GetName()
	if spec.GetReplicated() == nil {
		return name + "." + imagevolume.Key(path.Clean(target))
	}
	return imagevolume.Source(name, target)
}

// HowToMount returns the step that gives a path of a service a named volume.
func HowToMount(spec *api.ServiceSpec, target string) string {
	name, source := spec.GetAnnotations().GetName(), SuggestedSource(spec, target)
	stack, inStack := spec.GetAnnotations().GetLabels()[model.StackLabel]
	if !inStack {
		mount := fmt.Sprintf("type=volume,source=%s,target=%s", source, target)
		return fmt.Sprintf("run 'swarmctl service update --mount-add %s %s'", escape.Argument(mount), name)
	}
	key := strings.TrimPrefix(name, stack+"_") + "-" + imagevolume.Key("/"+path.Base(target))
	instead := ""
	if m := MountAt(spec.GetTask(), target); m != nil && IsMount(m) {
		instead = " in place of the anonymous one"
	}
	return fmt.Sprintf(`add '- %s:%s' to the service's volumes%s and '%s: {name: "%s"}' to the top-level volumes`,
		key, target, instead, key, source)
}
