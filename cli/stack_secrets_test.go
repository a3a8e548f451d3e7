package cli

import (
	"fmt"
	"testing"

	"skep/cli/command"
)

const stackWithSecret = `
secrets: {password: {file: password}}
services: {web: {image: '%s', secrets: [password], environment: {API_TOKEN: otter-at-dusk}}}
`

func TestRollbackSaysThatASecretKeepsItsValue(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		up := func(image, password string) {
			s.write("password", password)
			s.write("stack.yml", fmt.Sprintf(stackWithSecret, image))
			s.everyday("up").expect(t, command.ExitOK)
		}
		const kept = ", but the secret app_password keeps its new value"
		up("web:1", "first")
		up("web:1", "second")
		s.everyday("rollback", "-y").expect(t, command.ExitError, "put it back into the secret's file", "nothing was changed")
		s.everyday("rollback", "-y", "--to", "1").
			expect(t, command.ExitOK, "matches revision 1"+kept, "back at revision 1"+kept, "put it back into the secret's file")
		up("web:2", "second")
		s.everyday("rollback", "-y", "--to", "2").lacks(t, "app_password")
		up("web:3", "third") // deletes the first version
		s.everyday("rollback", "-y", "--to", "1").expect(t, command.ExitOK, "web:3 -> web:1", "back at revision 1"+kept)
	})
}

func TestErrorHidesTheCredentialsInALog(t *testing.T) {
	runStackSwarm(t, 3, 0, func(s *stackSwarm) {
		const hidden = "refused [hidden] and [hidden]"
		up := func(image string) result {
			s.write("stack.yml", fmt.Sprintf(stackWithSecret, image))
			return s.everyday("up")
		}
		s.write("password", "heron-at-dawn")
		// Without an undo, swarmctl reads the log. At least one of these managers forwards its request.
		for i, via := range []string{"m1", "m2"} {
			s.via = via
			r := up(fmt.Sprint("leaking:", i))
			r.expect(t, command.ExitFailed, hidden, "its services stay")
			r.lacks(t, "heron", "otter")
		}
		s.ctl("service", "logs", "app_web").expect(t, command.ExitOK, "refused heron-at-dawn and otter-at-dusk")

		up("web:1").expect(t, command.ExitOK)
		r := up("leaking:2")
		r.expect(t, command.ExitFailed, hidden, "rolled back")
		r.lacks(t, "heron", "otter")
		s.ctl("service", "update", "app_web", "--image", "leaking:3").expect(t, command.ExitFailed, hidden)
	})
}
