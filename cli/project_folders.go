package cli

import (
	"context"
	"fmt"
	"os"

	"skep/internal/stack/client"
	"skep/internal/text/escape"
)

// This file keeps a project from replacing another one, and getting its data, because their folders have the same name.
// The leader cannot tell, because only this computer knows its folders.

func (a *app) refuseWrongFolder(ctx context.Context, p *client.Project) error {
	if wrong := a.findWrongFolder(ctx, p); wrong != nil {
		return wrong.refusal()
	}
	return nil
}

func (a *app) warnOfWrongFolder(ctx context.Context, p *client.Project) {
	if wrong := a.findWrongFolder(ctx, p); wrong != nil {
		a.warn(wrong.problem + "; a deploy is refused: " + wrong.choices)
	}
}

// findWrongFolder objects to a folder that implies the name of a project which another folder has deployed to this swarm.
// Otherwise it returns nil.
func (a *app) findWrongFolder(ctx context.Context, p *client.Project) *wrongTarget {
	inCI := os.Getenv("CI") != "" // a runner may keep a checkout for each of its concurrent jobs
	if !p.NameIsImplied || inCI {
		return nil
	}
	project := asRemembered(p)
	for _, swarm := range loadProjects().Swarms {
		other := swarm.otherFolderOf(project)
		if other == "" || swarm.ID != a.conn.swarmID(ctx) {
			continue
		}
		return &wrongTarget{
			problem: fmt.Sprintf("project %s was deployed from %s, and this folder gives its project the same name, "+
				"so it would take over that project's services and data", p.Name, escape.Line(other)),
			choices: fmt.Sprintf("at the top of the Compose file, put another name such as 'name: %[1]s-2' for a separate project, "+
				"or 'name: %[1]s' if this is the same one", p.Name),
		}
	}
	return nil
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
