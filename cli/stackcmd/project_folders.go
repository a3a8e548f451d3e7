package stackcmd

import (
	"context"
	"fmt"
	"os"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

// This file keeps a project from replacing another one, and getting its data, because their folders have the same name.
// The leader cannot tell, because only this computer knows its folders and their repositories.

func refuseWrongFolder(ctx context.Context, a *command.App, p *deployclient.Project) error {
	if wrong := findWrongFolder(ctx, a, p); wrong != nil {
		return wrong.refusal()
	}
	return nil
}

func warnOfWrongFolder(ctx context.Context, a *command.App, p *deployclient.Project) {
	if wrong := findWrongFolder(ctx, a, p); wrong != nil {
		a.Warn(wrong.problem + "; a deploy is refused: " + wrong.choices)
	}
}

// findWrongFolder objects to a folder that implies the name of a project which another folder has deployed to this swarm.
// Otherwise it returns nil.
func findWrongFolder(ctx context.Context, a *command.App, p *deployclient.Project) *wrongTarget {
	if !p.NameIsImplied {
		return nil
	}
	other, own := otherLocalFolder(ctx, a, p), "this folder"
	if p.Sources.Differ() {
		other, own = describeSource(p.Sources.Recorded), describeSource(p.Sources.Local)
	}
	if other == "" {
		return nil
	}
	return &wrongTarget{
		problem: fmt.Sprintf("project %s was deployed from %s, and %s gives its project the same name, "+
			"so it would take over that project's services and data", p.Name, escape.Line(other), escape.Line(own)),
		choices: fmt.Sprintf("at the top of the Compose file, put another name such as 'name: %[1]s-2' for a separate project, "+
			"or 'name: %[1]s' if this is the same one", p.Name),
	}
}

func describeSource(source *skep.ProjectSource) string {
	repository := "a repository"
	if source.Repository != "" {
		repository = "the repository " + source.Repository
	}
	if source.Folder == "" || source.Folder == "." {
		return repository
	}
	return "the folder " + source.Folder + " of " + repository
}

// otherLocalFolder returns another folder of this computer that has deployed a project of that name to this swarm, or "".
func otherLocalFolder(ctx context.Context, a *command.App, p *deployclient.Project) string {
	if os.Getenv("CI") != "" { // a runner may keep a checkout for each of its concurrent jobs
		return ""
	}
	project := asRemembered(p)
	for _, swarm := range loadProjects().Swarms {
		if other := swarm.otherFolderOf(project); other != "" && swarm.ID == swarmID(ctx, a.Conn) {
			return other
		}
	}
	return ""
}

// otherFolderOf returns another existing folder that has deployed a project of the same name, or "" if there is none or
// the project's own folder has deployed it too. A removed project counts, because its volumes may remain.
func (s *rememberedSwarm) otherFolderOf(project rememberedProject) (other string) {
	own, err := os.Stat(project.Folder)
	if err != nil {
		return ""
	}
	for _, p := range s.Projects {
		if p.Name != project.Name {
			continue
		}
		folder, err := os.Stat(p.Folder)
		if err != nil {
			continue
		}
		if os.SameFile(folder, own) { // the earlier path may have become a link to it
			return ""
		}
		other = p.Folder
	}
	return other
}
