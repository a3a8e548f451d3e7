package copiedfiles

import (
	"path/filepath"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

// Origin returns the deploy whose files a stack follows: the newest that has taken effect, or else the first. deploys
// are sorted oldest first. The result may be nil.
func Origin(deploys []*skep.StackDeploy) (origin *skep.StackDeploy) {
	for _, d := range deploys {
		if d.Rollback || d.Operation != skep.StackDeploy_DEPLOY {
			continue
		}
		hasWritten := slices.ContainsFunc(d.Services, (*skep.DeployedService).GetWritten) && d.UndoId == ""
		if origin == nil || hasWritten || d.Outcome == skep.StackDeploy_SUCCEEDED {
			origin = d
		}
	}
	return origin
}

// Possible reports whether svc, which may be nil, can have a copy of a project's file.
func Possible(svc *api.Service) bool { return state.IsProject(svc.GetSpec()) && len(UsedBy(svc)) > 0 }

// UsedBy returns the IDs of the configs and secrets of a service.
func UsedBy(svc *api.Service) (ids []string) {
	task := svc.GetSpec().GetTask()
	for _, r := range slices.AppendSeq(slices.Collect(model.ConfigsOf(task)), model.SecretsOf(task)) {
		ids = append(ids, r.ID)
	}
	return slices.Compact(ids)
}

// Find returns the file of the config or secret whose first version has a name, or nil.
func Find(files *skep.ProjectFiles, name string, secret bool) *skep.FileCopy {
	for _, c := range files.GetCopies() {
		if c.Name == name && c.Secret == secret {
			return c
		}
	}
	return nil
}

// Path returns the absolute path of a file, given the project's folder.
func Path(folder string, c *skep.FileCopy) string {
	if filepath.IsAbs(c.Path) {
		return c.Path
	}
	return filepath.Join(folder, c.Path)
}

// RefreshCommand returns the command that deploys a project again, in its folder. It pulls no newer image, which might
// replace one that was built, and keeps the replica counts.
func RefreshCommand(stack string, files *skep.ProjectFiles) string {
	command := "swarmctl stack deploy --compose --resolve-image changed --preserve-scale"
	add := func(flag string, values []string) {
		for _, value := range values {
			command += " " + flag + " " + escape.Argument(value)
		}
	}
	add("-c", files.ComposeFiles)
	add("--env-file", files.EnvFiles)
	add("--profile", files.Profiles)
	if files.IgnoreUnsupported {
		command += " --ignore-unsupported"
	}
	return command + " " + escape.Argument(stack)
}
