package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// dataStack takes the image tag and further keys of the deploy section.
const dataStack = `
services:
  db: {image: "web:%d", volumes: ["data:/data"], deploy: {%s}}
volumes: {data: {}}
`

// dbNodes returns the hostnames of the node that was given the wanted task of app_db, and of the other one.
func (s *stackSwarm) dbNodes() (home, other string) {
	s.t.Helper()
	for _, t := range s.tasks("app_db") {
		if !model.Wanted(t.DesiredState) || t.NodeId == "" {
			continue
		}
		if strings.Contains(s.ctl("node", "inspect", "m1").out, t.NodeId) {
			return "m1", "w1"
		}
		return "w1", "m1"
	}
	s.t.Fatal("app_db has no node")
	return "", ""
}

func TestMovingAwayFromLocalDataIsNeverSilent(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(dataStack, 1, "")).lacks(s.t, "Warning")
		home, other := s.dbNodes()
		s.ctl("volume", "claims").expect(s.t, command.ExitOK, "app_data", "app_db.1", home, "in use")
		s.ctl("volume", "release", "app_data").expect(s.t, command.ExitError, "in use by app_db.1")
		s.ctl("volume", "release", "nothing").expect(s.t, command.ExitNotFound, "has no claim")

		s.write("stack.yml", fmt.Sprintf(dataStack, 2, "update_config: {order: start-first}"))
		s.stack("plan").expect(s.t, command.ExitChanges, "two tasks share volume app_data")
		s.write("stack.yml", fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname=="+other+"]}"))
		s.stack("plan").expect(s.t, command.ExitChanges, "leaves volume app_data behind on "+home, "--local-data hold")
		s.stack("deploy").expect(s.t, command.ExitOK, "Warning: service app_db: it leaves volume app_data behind")

		s.ctl("events", "--since", "1h", "--no-follow", "--filter", "type=volume").
			expect(s.t, command.ExitOK, "volume app_data of app_db.1: moved to "+other+" (the old data stays on node "+home+")")
		s.ctl("cluster", "health").expect(s.t, command.ExitOK, "app_db.1 left volume app_data behind on node "+home,
			"swarmctl volume release app_data --node "+home)
		s.ctl("volume", "release", "app_data").expectOutput(s.t,
			"Released the claim of app_db.1 to volume app_data on node "+home+" (left behind).\nNo data was deleted.\n")
		s.ctl("cluster", "health").lacks(s.t, "app_data")

		s.deploy(fmt.Sprintf(dataStack, 1, "update_config: {order: start-first}"))
		s.ctl("node", "drain", "--wait", other).expect(s.t, command.ExitOK, "two copies of its only replica",
			"service app_db leaves volume app_data behind on "+other, "skep.local-data=hold", "tasks done")
		s.ctl("stack", "rm", "app").expect(s.t, command.ExitOK)
		s.ctl("volume", "release", "app_data").expect(s.t, command.ExitError, "several nodes", "--node")
		s.ctl("volume", "release", "app_data", "--node", home, "-o", "json").expect(s.t, command.ExitOK, `"app_db"`)
	})
}

func TestHoldWaitsForTheNodeWithTheData(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.ctl("cluster", "update", "--local-data", "keep").expect(s.t, command.ExitError, "must be hold or leave-behind")
		s.ctl("service", "create", "bad", "--image", "web", "--label", "skep.local-data=").
			expect(s.t, command.ExitError, "must be hold or leave-behind")
		s.ctl("cluster", "update", "--local-data", "hold").expect(s.t, command.ExitOK)
		s.ctl("cluster", "inspect").expect(s.t, command.ExitOK, "Local data", "hold")
		s.deploy(fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname==w1]}"))
		s.ctl("stack", "rm", "app").expect(s.t, command.ExitOK)
		s.deploy(fmt.Sprintf(dataStack, 1, ""))
		if home, _ := s.dbNodes(); home != "w1" {
			s.t.Fatalf("the new service runs on %s", home)
		}

		s.ctl("node", "drain", "--wait", "w1").expect(s.t, command.ExitOK, "service app_db stays with volume app_data",
			"app_db.1 was stopped and is not running elsewhere")
		s.ctl("service", "explain", "app_db").expect(s.t, command.ExitOK, "volume app_data is on node w1, which is drained",
			"swarmctl node activate w1", "swarmctl volume release app_data --node w1")
		s.ctl("node", "rm", "--force", "w1").
			expect(s.t, command.ExitOK, "node w1 holds data of app_db.1 (volume app_data on w1): tasks wait")
		s.ctl("volume", "release", "app_data", "--node", "w1").expect(s.t, command.ExitOK)
		s.ctl("service", "wait", "app_db").expect(s.t, command.ExitOK)
		s.ctl("volume", "claims").lacks(s.t, "w1")
	})
}

func TestReleasingOldDataKeepsTheClaimOfAWaitingService(t *testing.T) {
	const stack = `
services:
  db: {image: "web:1", volumes: ["data:/data"], deploy: {labels: {skep.local-data: hold}}}
  backup: {image: "once:1", volumes: ["data:/data"], deploy: {mode: replicated-job, labels: {skep.local-data: leave-behind}}}
volumes: {data: {}}
`
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(dataStack, 1, "labels: {skep.local-data: hold}"))
		home, other := s.dbNodes()
		s.ctl("node", "drain", "--wait", home).expect(s.t, command.ExitOK)
		s.write("stack.yml", stack)
		s.stack("deploy", "--detach").expect(s.t, command.ExitOK, "app_backup: it leaves volume app_data behind on "+home)
		s.ctl("service", "wait", "app_backup").expect(s.t, command.ExitOK)
		s.ctl("events", "--since", "1h", "--no-follow", "--filter", "type=volume").
			expect(s.t, command.ExitOK, "volume app_data of app_backup: moved to "+other)
		s.write("stack.yml", strings.ReplaceAll(stack, "once:1", "once:2"))
		s.stack("plan").expect(s.t, command.ExitChanges, "it leaves volume app_data behind on "+home)

		s.ctl("volume", "release", "app_data", "--node", home).expect(s.t, command.ExitOK, "app_backup")
		s.ctl("service", "explain", "app_db").expect(s.t, command.ExitOK, "volume app_data is on node "+home)
		s.ctl("volume", "release", "app_data", "--node", home).expect(s.t, command.ExitOK, "app_db.1")
	})
}

func TestServiceCommandsAnnounceASecondCopyAndLeftData(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(dataStack, 1, "rollback_config: {order: start-first}"))
		home, other := s.dbNodes()
		s.ctl("service", "restart", "app_db").lacks(s.t, "Warning")
		const twoCopies = "service app_db: the update is start-first: two tasks share volume app_data"
		s.ctl("service", "rollback", "app_db").expect(s.t, command.ExitOK, twoCopies)
		s.ctl("service", "update", "app_db", "--update-order", "start-first").lacks(s.t, "Warning")
		s.ctl("service", "restart", "app_db").expect(s.t, command.ExitOK, twoCopies)
		s.ctl("service", "update", "app_db", "--detach", "--constraint-add", "node.hostname=="+other).
			expect(s.t, command.ExitOK, "service app_db: it leaves volume app_data behind on "+home, "--local-data hold")
		s.ctl("service", "wait", "app_db").expect(s.t, command.ExitOK)
		s.ctl("service", "update", "app_db", "--force").expect(s.t, command.ExitOK, twoCopies)
		s.ctl("service", "restart", "app_db").lacks(s.t, "behind")
	})
}

func TestCommandsAnnounceASecondCopyAndAffectedClaims(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 2)
		s.runOn("w1", "db", 1, &api.Mount{Type: api.Mount_VOLUME, Source: "data", Target: "/data"})
		s.runOn("w1", "web", 1)
		s.write(func(tx *store.Tx) error {
			db, _ := tx.Services.Get("db")
			db = proto.CloneOf(db)
			db.Spec.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
			claim, err := state.VolumeClaimResource(&skep.VolumeClaim{
				Volume: "data", Source: "data", Service: "db", Slot: 1, NodeId: "w1", Hostname: "host-w1",
			})
			return errors.Join(err, tx.Update(db), tx.Create(claim))
		})
		s.ctl("cluster", "rebalance", "--plan", "--include-singles", "--include-local-data").
			expect(t, command.ExitOK, "db.1 leaves volume data behind on host-w1", "service db is start-first: two copies")

		s.editNode("w1", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		s.ctl("node", "update", "w1", "--availability", "drain").
			expect(t, command.ExitOK, "service db leaves volume data", "service web may still be running on host-w1")
		time.Sleep(2 * time.Hour)
		s.ctl("node", "prune", "--down-for", "1h").
			expect(t, command.ExitOK, "node host-w1 holds data of db.1 (volume data on host-w1): tasks start without that data")
	})
}

func TestRemovalOfANodeWhoseDataWasRestored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 1)
		s.write(func(tx *store.Tx) error {
			record, err := state.VolumeClaimResource(&skep.VolumeClaim{
				Volume: "data", Source: "data", Service: "db", Slot: 1, NodeId: "w1", Hostname: "host-w1",
				State: skep.VolumeClaim_LEFT_BEHIND, Restored: true,
			})
			return errors.Join(err, tx.Create(record))
		})
		s.editNode("w1", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		s.ctl("node", "rm", "--force", "w1").expect(t, command.ExitOK, "it was restored from a backup")
	})
}

func TestVolumeListShowsLocalVolumes(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(dataStack, 1, ""))
		home, _ := s.dbNodes()
		s.ctl("volume", "ls").expect(s.t, command.ExitOK, "app_data", home, "app_db.1", "in use (unverified)")
		s.ctl("volume", "ls", "--filter", "name=other").lacks(s.t, "app_data")
		s.ctl("volume", "ls", "-q").lacks(s.t, "app_data")
		s.ctl("volume", "ls", "-o", "json").lacks(s.t, "app_data")
		s.ctl("volume", "ls", "--local", "-o", "json").expect(s.t, command.ExitOK, `"app_data"`, `"app_db.1"`)
		s.ctl("volume", "confirm", "app_data").expect(s.t, command.ExitOK, "app_db.1", home)
		s.ctl("volume", "confirm", "nothing").expect(s.t, command.ExitNotFound, "has no such claim")
		s.ctl("service", "scale", "app_db=2").expect(s.t, command.ExitOK, "without the data of app_db.1")
	})
}
