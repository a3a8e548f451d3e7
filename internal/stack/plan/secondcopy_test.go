package plan_test

import (
	"context"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/plan"
	"skep/internal/stack/stacktest"
	"skep/internal/state/pair"
	"skep/model"
)

const oldFolder, newFolder = "/srv/shop/pg", "/srv/app/pg"

// answerAboutFolders makes every node say what it has at oldFolder and newFolder.
func answerAboutFolders(f stacktest.Fixture, old, renamed skep.NodePath_Kind, links map[string]string) {
	f.Ask = func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error) {
		mounts := &skep.NodeMounts{Paths: map[string]skep.NodePath_Kind{oldFolder: old, newFolder: renamed}, LinkTargets: links}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: mounts}}, nil
	}
}

func TestRenamedFolderOfAStack(t *testing.T) {
	t.Parallel()
	const missing, present = skep.NodePath_MISSING, skep.NodePath_LOCAL_FOLDER
	for name, test := range map[string]struct {
		old, renamed     skep.NodePath_Kind
		links            map[string]string
		service          string
		stopped, refused bool
	}{
		"renamed":                 {service: "app_db", old: missing, renamed: present, refused: true},
		"a link at the old name":  {service: "app_db", old: present, renamed: present, links: map[string]string{oldFolder: newFolder}, refused: true},
		"copied":                  {service: "app_db", old: present, renamed: present},
		"a project without data":  {service: "app_db", old: missing, renamed: missing},
		"a node that cannot tell": {service: "app_db"},
		"another service":         {service: "app_cache", old: missing, renamed: present},
		"stopped":                 {service: "app_db", old: missing, renamed: present, stopped: true},
	} {
		f, first := stacktest.New(t, 1), folderUser("shop_db", oldFolder)
		f.Report("n0")
		first.Annotations.Labels[model.StackLabel] = "shop"
		if _, err := f.Control(f.Store).CreateService(t.Context(), &api.CreateServiceRequest{Spec: first}); err != nil {
			t.Fatal(name, err)
		}
		setStopped(t, f, "shop_db", false)
		setStopped(t, f, "shop_db", test.stopped)
		answerAboutFolders(f, test.old, test.renamed, test.links)
		losses := f.MustPlan(stacktest.ServicePart(folderUser(test.service, newFolder))).Losses
		refused := len(losses) == 1 && strings.Contains(losses[0].Message, "'swarmctl -p shop up'")
		if refused != test.refused || len(losses) > 1 {
			t.Errorf("%s: got %v", name, losses)
		}
	}
}

func TestRenamedFolderOfAComposeProject(t *testing.T) {
	t.Parallel()
	f, db := stacktest.New(t, 1), stacktest.ServicePart(folderUser("app_db", newFolder))
	f.Report("n0")
	answerAboutFolders(f, skep.NodePath_MISSING, skep.NodePath_LOCAL_FOLDER, nil)
	answerPlansWith(f, &skep.VolumeReport{ComposeContainers: composeContainer("shop", "db", oldFolder)})
	const want = "'docker compose -p shop down' there, without --volumes, and then 'swarmctl -p shop up'"
	if losses := f.MustPlan(db).Losses; len(losses) != 1 || !strings.HasSuffix(losses[0].Message, want) {
		t.Errorf("under another name, got %v", losses)
	}

	answerPlansWith(f, &skep.VolumeReport{ComposeContainers: composeContainer("app", "db", oldFolder)})
	if p := f.MustPlan(db); len(p.Losses) > 0 || plan.HasFaults(p) || !strings.HasPrefix(p.ComposeMustStop, "Compose still runs the project app") {
		t.Errorf("under the same name, got %v", p)
	}
}

func TestSameFolderUnderAnotherProjectName(t *testing.T) {
	t.Parallel()
	live := composeContainer("live", "db", newFolder)
	folderOf := func(service, projectPath string) []*skep.ComposeFolder {
		return []*skep.ComposeFolder{{Project: "live", Service: service, ProjectPath: projectPath, Path: newFolder, Target: "/data"}}
	}
	for name, test := range map[string]struct {
		report  *skep.VolumeReport
		refused bool
	}{
		"running":                  {&skep.VolumeReport{ComposeContainers: live, ComposeFolders: folderOf("db", "/srv/app")}, true},
		"stopped":                  {&skep.VolumeReport{StoppedComposeContainers: live, ComposeFolders: folderOf("db", "/srv/app")}, true},
		"removed":                  {&skep.VolumeReport{ComposeFolders: folderOf("db", "/srv/app")}, false},
		"all its data":             {&skep.VolumeReport{ComposeContainers: live}, true},
		"a folder that both share": {&skep.VolumeReport{ComposeContainers: live, ComposeFolders: folderOf("db", "/srv/live")}, false},
		"another service": {
			&skep.VolumeReport{ComposeContainers: composeContainer("live", "player", newFolder), ComposeFolders: folderOf("player", "/srv/app")}, false,
		},
	} {
		f := stacktest.New(t, 1)
		f.Report("n0")
		answerPlansWith(f, test.report)
		db := folderUser("app_db", newFolder)
		if name != "all its data" {
			container := db.Task.GetContainer()
			container.Mounts = append(container.Mounts, &api.Mount{Type: api.Mount_VOLUME, Source: "app_settings", Target: "/settings"})
		}
		losses := f.MustPlan(stacktest.ServicePart(db)).Losses
		refused := len(losses) == 1 && strings.Contains(losses[0].Message, "'swarmctl -p live up'")
		if refused != test.refused || len(losses) > 1 {
			t.Errorf("%s: got %v", name, losses)
		}
	}
}
