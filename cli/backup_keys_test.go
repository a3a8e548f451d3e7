package cli

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
)

// leaderWithPlan has the node w1, and accepts every repository.
type leaderWithPlan struct {
	grpc.ClientConnInterface
	plan *skep.BackupPlan
}

func (l leaderWithPlan) Invoke(_ context.Context, _ string, _, response any, _ ...grpc.CallOption) error {
	node := &api.Node{Id: "w1", Description: &api.NodeDescription{Hostname: "w1"}}
	switch r := response.(type) {
	case *api.GetNodeResponse:
		r.Node = node
	case *api.ListNodesResponse:
		r.Nodes = []*api.Node{node}
	case *skep.PruneNodesResponse:
		r.Nodes = []*skep.PrunedNode{{Id: "w1", Hostname: "w1"}}
	case *skep.GetBackupPlanResponse:
		r.Plan = l.plan
	case *skep.ConfigureBackupsResponse:
		r.Plan = l.plan
	}
	return nil
}

func TestRemovalSaysWhoHadTheBackupKeys(t *testing.T) {
	t.Parallel()
	holder := []string{"m1", "w1"}
	for want, plan := range map[string]*skep.BackupPlan{
		`'swarmctl backup init "s3:https://host/shop" --env-file FILE`: {Location: "s3:https://host/shop", KeyHolders: holder},
		"--ssh-key FILE":              {Location: "sftp:me@nas:/shop", KeyHolders: holder},
		`init "$RESTIC_REPOSITORY"`:   {Location: "rest:https://me:***@nas/shop", KeyHolders: holder},
		"no longer mount /mnt/backup": {Location: "/mnt/backup", KeyHolders: holder},
		"node w1 may have had":        {Location: "/mnt/backup"},
	} {
		ctlOver(t.Context(), leaderWithPlan{plan: plan}, "node", "rm", "w1").expect(t, command.ExitOK, want)
		ctlOver(t.Context(), leaderWithPlan{plan: plan}, "node", "prune", "--down-for", "1h").expect(t, command.ExitOK, want)
	}
	for _, plan := range []*skep.BackupPlan{nil, {Location: "/mnt/backup", KeyHolders: []string{"m1"}}} {
		r := ctlOver(t.Context(), leaderWithPlan{plan: plan}, "node", "rm", "w1")
		r.expect(t, command.ExitOK)
		r.lacks(t, "credentials")
	}
}

func TestInitSaysThatTheStoredRecoveryFileIsStale(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	leader := leaderWithPlan{plan: &skep.BackupPlan{Schedule: &skep.JobSchedule{}, Keep: &skep.BackupRetention{}}}
	for _, step := range []struct {
		secret string
		stale  bool
	}{{"first", false}, {"first", false}, {"second", true}} {
		env := filepath.Join(dir, "s3.env")
		if err := os.WriteFile(env, []byte("AWS_SECRET_ACCESS_KEY="+step.secret), 0o600); err != nil {
			t.Fatal(err)
		}
		r := ctlOver(t.Context(), leader, "backup", "init", "s3:https://host/shop", "--env-file", env, "--key-out", filepath.Join(dir, "recovery.env"))
		if r.expect(t, command.ExitOK); step.stale {
			r.expect(t, command.ExitOK, "the copy that you have stored is stale")
		} else {
			r.lacks(t, "stale")
		}
	}
}
