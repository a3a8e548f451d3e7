package compose

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/copiedfiles"
	"skep/internal/data/mounts"
	"skep/internal/state"
	"skep/internal/sys/userfile"
	"skep/model"
)

func (s serviceTranslator) translateMounts() {
	var kept []spec.ServiceVolumeConfig
	var folders []string
	for _, v := range s.Volumes {
		bind := valueOr(v.Bind, spec.ServiceVolumeBind{})
		mayCreate := v.Bind == nil || bool(v.Bind.CreateHostPath)
		// Drop what the short syntax always sets. What remains of bind gets a warning or is applied.
		hasOptions := bind.SELinux != "" || bind.Propagation != "" || bind.Recursive != ""
		v.Bind = nil
		if v.Type == spec.VolumeTypeBind && hasOptions {
			v.Bind = new(bind)
			v.Bind.CreateHostPath = true // the default, which is not written
			v.Bind.SELinux = ""
		}
		if o := v.Volume; o != nil && !o.NoCopy && o.Subpath == "" && len(o.Labels) == 0 {
			v.Volume = nil
		}
		switch m := s.relativeMountOf(v); {
		case m != nil && m.becomesConfig(v):
			s.addFileConfig(s.localPath(v.Source), v.Target)
			s.offerLiveFile(m, v.Target, bind.SELinux)
			continue
		case m != nil && !m.isBind():
			kept = append(kept, s.mountSent(m, v)...)
			continue
		case m != nil:
			if m.outcome == mounts.KeptFolder {
				v.Source = m.Folder.Path
				s.pinToFolder(m.Folder.Node)
			} else {
				v.Source = s.useLocalPath(v.Source, bool(bind.CreateHostPath))
				s.compareWithDeployed(m, v.Source)
				if !v.ReadOnly {
					s.compareWithFormer(m, v.Source)
				}
			}
			s.recordPath(m, v.Source)
			if folders = append(folders, v.Source); !v.ReadOnly {
				s.hold()
			}
		case v.Type == spec.VolumeTypeBind && mayCreate:
			s.extras.creatable = append(s.extras.creatable, filepath.Clean(v.Source))
		case v.Type == spec.VolumeTypeTmpfs && v.Tmpfs != nil && v.Tmpfs.Mode != 0: // Docker's type has no mode
			access := map[bool]string{true: "ro", false: "rw"}[v.ReadOnly]
			s.Tmpfs = append(s.Tmpfs,
				fmt.Sprintf("%s:%s,size=%d,mode=%o", v.Target, access, v.Tmpfs.Size, v.Tmpfs.Mode))
			continue
		case v.Type == spec.VolumeTypeImage:
			s.decideFate(place{path: "services.*.volumes.[].type", key: s.key + ".volumes", service: s.Name}, v.Type)
			continue
		case v.Type == spec.VolumeTypeVolume && v.Source != "":
			s.useVolume(v.Source)
		}
		if v.Type == spec.VolumeTypeBind && bind.SELinux != "" {
			s.unlabelled = append(s.unlabelled, unlabelledMount{key: s.key + ".volumes", source: v.Source, option: bind.SELinux})
		}
		kept = append(kept, v)
	}
	s.Volumes = kept
	s.backUp(folders)
	s.translateExclusions()
	for i, secret := range s.Secrets { // as in a stack file, so that a change of mode replaces no task for it
		s.Secrets[i].Target = strings.TrimPrefix(secret.Target, "/run/secrets/")
	}
}

// offerLiveFile lets the tasks on this machine mount m itself in place of its config. The leader decides whether they do.
func (s serviceTranslator) offerLiveFile(m *relativeMount, target, selinux string) {
	isTemplate := strings.Contains(m.path+target, "{{") // an engine would expand it
	// A swarm cannot relabel the file as z or Z asks, but the container can read a copy.
	needsLabel := selinux != "" && s.swarm.SELinux
	if s.swarm.Remote || m.Requested || isTemplate || needsLabel {
		return
	}
	s.extras.liveFiles = append(s.extras.liveFiles, &skep.LiveFile{NodeId: s.swarm.Node, Path: m.path, Target: target})
}

// isRelative reports whether a mounted path depends on where swarmctl runs. Many projects write $PWD for that.
func (s serviceTranslator) isRelative(path string) bool {
	return !filepath.IsAbs(path) || s.mountsPWD && strings.HasPrefix(path+"/", s.env["PWD"]+"/")
}

// hold makes the service wait for the node that has its data, unless the file has a policy.
func (s serviceTranslator) hold() {
	if _, set := s.Deploy.Labels[state.LocalDataLabel]; !set {
		s.Deploy.Labels[state.LocalDataLabel] = string(state.LocalDataHold)
	}
}

// backUp marks the project's folders among the bind mounts as data, unless the file has a list of its own. Other
// paths are the host's, such as a media library, and only the user decides on them.
func (s serviceTranslator) backUp(folders []string) {
	if _, set := s.Deploy.Labels[state.BackupPathsLabel]; set || len(folders) == 0 {
		return
	}
	var writesElsewhere, writesRemotely bool
	for _, v := range s.Volumes {
		switch declared, isNamed := s.project.Volumes[v.Source]; {
		case v.ReadOnly || slices.Contains(folders, v.Source):
		case v.Type == spec.VolumeTypeBind && claims.KindOf(nil, claims.Bind(v.Source)).IsData():
			writesElsewhere = true
		case isNamed && !isLocal(declared):
			writesRemotely = true
		}
	}
	folders = slices.Compact(slices.Sorted(slices.Values(folders)))
	list := state.FormatBackupPaths(folders)
	// Release 0.5.0 let the list decide on a job's other folders, and on other storage. What it has deployed stays.
	isDeployed := s.swarm.Services[s.serviceName(s.Name)].GetAnnotations().GetLabels()[state.BackupPathsLabel] == list
	isJob := s.awaited[s.Name] || strings.HasSuffix(s.Deploy.Mode, "-job")
	stays := isDeployed && (isJob || !writesElsewhere)
	if (writesElsewhere || writesRemotely) && !stays {
		list = state.FormatSomeBackupPaths(folders)
	}
	s.Deploy.Labels[state.BackupPathsLabel] = list
}

// isLocal reports whether each node would have its own copy of a volume, on its disk or in memory.
func isLocal(v spec.VolumeConfig) bool {
	options := &api.Mount_VolumeOptions{DriverConfig: &api.Driver{Name: v.Driver, Options: v.DriverOpts}}
	c := &api.ContainerSpec{Mounts: []*api.Mount{{Type: api.Mount_VOLUME, Source: "named", VolumeOptions: options}}}
	onDisk := claims.MayHaveLocalData(&api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}})
	return onDisk || v.DriverOpts["type"] == "tmpfs"
}

func (s serviceTranslator) useVolume(name string) {
	v, declared := s.project.Volumes[name]
	if !declared || !isLocal(v) {
		return
	}
	s.hold()
	if valueOr(s.Deploy.Replicas, 1) > 1 {
		s.note("volumes", "replicas share the local volume %.80s if they run on one node, and otherwise have a copy each", name)
	}
	if device := v.DriverOpts["device"]; strings.Contains(v.DriverOpts["o"], "bind") && s.isRelative(device) {
		if s.elsewhere[s.serviceName(s.Name)] {
			s.failf(s.key+".volumes", "the volume %.80s is bound to a path of this machine, but the service and its data are on "+
				"another node; set its device to the absolute path there, or deploy on that node", name)
		}
		s.devices[name] = s.useLocalPath(device, false)
	}
}

// useLocalPath keeps the service on the machine that has a relative path, and returns it as an absolute one.
func (s serviceTranslator) useLocalPath(relative string, create bool) string {
	at, path := s.at(s.key+".volumes"), s.localPath(relative)
	_, err := os.Stat(path)
	missing := errors.Is(err, fs.ErrNotExist)
	if missing && !create {
		s.fail(at.errorf("%.200s does not exist; create it", path))
	} else if missing {
		message := fmt.Sprintf("%.200s does not exist; a deploy creates it as a folder", path)
		s.warnings = append(s.warnings, Warning{Source: at, Message: message, Always: true})
	}
	if s.swarm.SeveralMachines {
		s.informf(s.key+".volumes", "the service runs only on this machine, because it mounts a relative path")
	}
	s.pinToFolder(s.swarm.Node)
	s.extras.localPaths = append(s.extras.localPaths, LocalPath{Path: path, Missing: missing, Source: at})
	return path
}

var notInName = regexp.MustCompile(`[^a-zA-Z0-9_.-]+`)

// SentFileLabel marks the config of a file that a relative mount has sent. It lacks the reserved prefix, because an
// older leader refuses a reserved label that it does not know.
const SentFileLabel = "skep-sent-file"

// addFileConfig gives the service a file of this machine as a config.
func (s serviceTranslator) addFileConfig(path, target string) {
	relative, _ := filepath.Rel(s.dir, path)
	info, err := os.Stat(path)
	if err != nil {
		s.failf(s.key+".volumes", "%w", err)
		return
	}
	data, _ := userfile.Read(path, model.MaxConfigSize) // reading the config reports the error
	if s.refuseKeyFile(s.key+".volumes", path, data) {
		return
	}
	// The hash of the path tells files of the same name apart. The length leaves room for a version.
	const maxName = 64 - len("_-12345678.v100")
	base := strings.TrimLeft(notInName.ReplaceAllString(filepath.Base(path), "-"), "._-")
	sum := sha256.Sum256([]byte(relative))
	name := fmt.Sprintf("%.*s-%x", max(0, maxName-len(s.name)), base, sum[:4])
	labels := sentFileLabels(s.swarm, s.name+"_"+name)
	s.project.Configs[name] = spec.ConfigObjConfig{File: path, Labels: labels}
	if info.Size() == 0 { // a config cannot be empty, but a template can expand to nothing
		s.project.Configs[name] = spec.ConfigObjConfig{Content: copiedfiles.EmptyTemplate, TemplateDriver: "golang", Labels: labels}
		s.emptyFiles[s.name+"_"+name] = path
	}

	if !mounts.HasConfigAt(s.swarm.Services[s.serviceName(s.Name)], target) {
		s.newlySent[path] = cmp.Or(s.newlySent[path], s.key+".volumes")
	}
	reference := spec.ServiceConfigObjConfig{Source: name, Target: target}
	// The owner and the umask differ between checkouts, so they count only for a private file.
	perm := info.Mode().Perm()
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && perm&0o004 == 0 {
		reference.UID, reference.GID = strconv.Itoa(int(owner.Uid)), strconv.Itoa(int(owner.Gid))
		reference.Mode = new(spec.FileMode(perm &^ 0o222))
	} else if perm&0o100 != 0 {
		reference.Mode = new(spec.FileMode(0o555))
	}
	s.Configs = append(s.Configs, reference)
}
