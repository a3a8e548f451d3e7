package hostsetup

import (
	"fmt"
	"regexp"
)

// asRoot runs its arguments as root. Otherwise its last line matches sudoFailure.
const asRoot = `if test "$(id -u)" = 0; then exec "$@"; fi
command -v sudo >/dev/null || { echo "the ssh user $(id -un) is not root, and sudo is not installed" >&2; exit 1; }
sudo -n true || { echo "the ssh user $(id -un) is not root, and has no sudo without a password" >&2; exit 1; }
exec sudo -n "$@"`

// sudoFailure admits only the names that need no quoting, either in a shell or in a sudoers file.
var sudoFailure = regexp.MustCompile(`^the ssh user ([a-z_][a-zA-Z0-9_.-]*) is not root, and (sudo is not installed|has no sudo without a password)$`)

// WithSudoAdvice adds the command that gives the ssh user sudo without a password, if a command from [Shell] has failed
// for want of that. host is an argument for ssh, quoted for the caller's shell.
func WithSudoAdvice(failure error, host string) error {
	if failure == nil {
		return nil
	}
	match := sudoFailure.FindStringSubmatch(failure.Error())
	if match == nil {
		return failure
	}
	const file = "/etc/sudoers.d/skep"
	user := match[1]
	allow := fmt.Sprintf("echo %s ALL=NOPASSWD:ALL >>%s && chmod 440 %[2]s", user, file)
	command, password := "sudo sh -c '"+allow+"'", "the password of "+user
	if match[2] == "sudo is not installed" {
		command, password = "su -l -c 'apt-get update && apt-get install -y sudo && "+allow+"'", "root's password"
	}
	return fmt.Errorf("%w\nswarmctl needs that for this command and for later ones. To allow it, run this, which asks for %s:\n"+
		"  ssh -t %s \"%s\"\nWhoever can log in as %s is then root there. Or connect as root, if the host permits that",
		failure, password, host, command, user)
}
