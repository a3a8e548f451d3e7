package servicecmd

import (
	"context"
	"fmt"
	"os"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/data/claims"
	"skep/internal/data/copiedfiles"
	"skep/internal/project/compose"
	"skep/internal/stack/remark"
	"skep/internal/state"
)

// WarnOfStaleCopies names the files in the working directory's project of which services have other versions. The
// services belong to one stack. A failure to compare must not stop the command, so it is ignored.
func WarnOfStaleCopies(ctx context.Context, a *command.App, control api.ControlClient, services ...*api.Service) {
	services = slices.DeleteFunc(slices.Clone(services), func(s *api.Service) bool { return !copiedfiles.Possible(s) })
	if len(services) == 0 {
		return
	}
	stack := claims.StackOf(services[0])
	files := copiedfiles.Origin(a.StoredDeploys(ctx, stack)).GetOptions().GetFiles()
	folder := projectFolder(stack, files)
	if folder == "" {
		return
	}
	stale := staleCopies(ctx, control, stack, files, folder)
	if len(stale) == 0 {
		return
	}
	var notes []remark.Remark
	for _, s := range services {
		tasks, _ := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: []string{s.Id}}})
		for _, id := range copiedfiles.CopiedInto(s, tasks.GetTasks()) {
			if text, isStale := stale[id]; isStale {
				notes = append(notes, remark.AboutService(remark.StaleCopy, command.ServiceName(s),
					fmt.Sprintf("%s; to apply it, run '%s' in %s", text, applyCommand(stack, files), folder)))
			}
		}
	}
	output.PrintNotes(a.Err, notes)
}

// applyCommand returns the command that deploys a project's files again, in its short form if that needs no flags.
func applyCommand(stack string, files *skep.ProjectFiles) string {
	needsFlags := files.IgnoreUnsupported || len(files.ComposeFiles)+len(files.EnvFiles)+len(files.Profiles) > 0
	if needsFlags || !command.IsProjectHere(stack) {
		return copiedfiles.RefreshCommand(stack, files)
	}
	return "swarmctl up --preserve-scale"
}

// projectFolder returns the folder of the stack's project if the working directory is in it, or else "".
func projectFolder(stack string, files *skep.ProjectFiles) string {
	if files == nil {
		return ""
	}
	options := compose.Options{Env: os.Environ()}
	if compose.ProjectName(options) == stack {
		return compose.ProjectFolder(options)
	}
	if here, _ := os.Getwd(); here == files.Folder { // it was deployed with other files or another name
		return here
	}
	return ""
}

// staleCopies says, by ID, how configs and secrets differ from their files in folder.
func staleCopies(ctx context.Context, control api.ControlClient, stack string, files *skep.ProjectFiles, folder string) map[string]string {
	stale := map[string]string{}
	configs, _ := control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{Labels: command.StackFilter(stack)}})
	for _, config := range configs.GetConfigs() {
		c := copiedfiles.Find(files, state.FirstVersion(config.Spec.Annotations), false)
		if c != nil && copiedfiles.Differs(copiedfiles.Path(folder, c), copiedfiles.Sum(config.Spec.Data, config.Spec.Templating)) {
			stale[config.Id] = c.Path + " differs from the deployed copy, which no reload renews"
		}
	}
	if folder != files.Folder { // another checkout has other modification times
		return stale
	}
	secrets, _ := control.ListSecrets(ctx, &api.ListSecretsRequest{Filters: &api.ListSecretsRequest_Filters{Labels: command.StackFilter(stack)}})
	for _, secret := range secrets.GetSecrets() {
		c := copiedfiles.Find(files, state.FirstVersion(secret.Spec.Annotations), true)
		if c == nil {
			continue
		}
		if info, err := os.Stat(copiedfiles.Path(folder, c)); err == nil && !info.ModTime().Equal(c.ModifiedAt.AsTime()) {
			stale[secret.Id] = c.Path + " was modified after a deploy copied it, and no reload or restart renews the copy"
		}
	}
	return stale
}
