package cli

import (
	"fmt"
	"testing"

	"skep/cli/command"
)

func TestVolumeCommandsKnowLocalVolumes(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname==w1]}"))
		s.deploy(fmt.Sprintf(dataStack, 1, "placement: {constraints: [node.hostname==m1]}"))
		s.ctl("volume", "create", "app_data_archive", "--driver", "dir").expect(s.t, command.ExitOK)

		s.ctl("volume", "inspect", "app_data").expect(s.t, command.ExitOK, "local", "m1", "in use", "app_db.1", "w1", "left behind")
		s.ctl("volume", "inspect", "app_data", "-o", "json").expect(s.t, command.ExitOK, `"m1"`, `"w1"`)
		s.ctl("volume", "drain", "app_data").expect(s.t, command.ExitNotFound, "only for cluster volumes")
		s.ctl("volume", "rm", "app_data").expect(s.t, command.ExitNotFound,
			"service app_db is removed", "'docker volume rm app_data' on m1", "'swarmctl volume discard app_data --node w1'")
		s.ctl("volume", "inspect", "app_data_a").expect(s.t, command.ExitOK, "app_data_archive", "Active")
		s.ctl("volume", "inspect", "nothing").expect(s.t, command.ExitNotFound, "not found")
	})
}
