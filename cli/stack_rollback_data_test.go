package cli

import (
	"testing"

	"skep/cli/command"
)

func TestRollbackWithDataChangesNothingUnlessItIsClear(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: 'web:1'}}", "--compose")
		s.deploy("services: {web: {image: 'web:2'}}", "--compose")
		s.everyday("rollback", "-y", "--except", "photos").expect(t, command.ExitError, "--except needs --with-data")
		s.everyday("rollback", "-y", "--snapshot", "4f2a").expect(t, command.ExitError, "--snapshot needs --with-data")
		s.everyday("rollback", "-y", "--with-data", "--snapshot", "").expect(t, command.ExitError, "--snapshot needs a value")
		s.everyday("rollback", "-y", "--with-data", "--except", "").expect(t, command.ExitError, "--except needs a value")
		s.everyday("rollback", "-y", "--with-data").expect(t, command.ExitError, "makes no backups", "Nothing was changed")
		s.ctl("service", "inspect", "app_web").expect(t, command.ExitOK, "web:2")
	})
}
