package hostsetup

import (
	"fmt"
	"regexp"
	"strings"
)

// The exit statuses of [asRoot] if it cannot become root. The programs that the scripts run use lower ones.
const (
	exitWithoutSudo   = 201
	exitNeedsPassword = 202
)

// asRoot runs its arguments as root. If it cannot, it prints the user's name, and exits with one of the statuses above.
const asRoot = `if test "$(id -u)" = 0; then exec "$@"; fi
command -v sudo >/dev/null || { echo "the ssh user $(id -un) is not root, and sudo is not installed" >&2; echo; id -un; exit 201; }
sudo -n true || { echo "the ssh user $(id -un) is not root, and has no sudo without a password" >&2; echo; id -un; exit 202; }
exec sudo -n "$@"`

// plainUser matches the names that need no quoting, either in a shell or in a sudoers file.
var plainUser = regexp.MustCompile(`^[a-z_][a-zA-Z0-9_.-]*$`)

// WithSudoAdvice adds the command that gives the ssh user sudo without a password, if a command from [Shell] has failed
// for want of that. status and output are that command's. host is an argument for ssh, quoted for the caller's shell.
func WithSudoAdvice(failure error, status int, output, host string) error {
	if status != exitWithoutSudo && status != exitNeedsPassword {
		return failure
	}
	lines := strings.Split(strings.TrimSpace(output), "\n") // the login scripts may have printed others
	user := lines[len(lines)-1]
	if !plainUser.MatchString(user) {
		return failure
	}
	const file = "/etc/sudoers.d/skep"
	allow := fmt.Sprintf("echo %s ALL=NOPASSWD:ALL >>%s && chmod 440 %[2]s", user, file)
	command, password := "sudo sh -c '"+allow+"'", "the password of "+user
	if status == exitWithoutSudo {
		command, password = "su -l -c 'apt-get update && apt-get install -y sudo && "+allow+"'", "root's password"
	}
	return fmt.Errorf("%w\nswarmctl needs that for this command and for later ones. To allow it, run this, which asks for %s:\n"+
		"  ssh -t %s \"%s\"\nWhoever can log in as %s is then root there. Or connect as root, if the host permits that",
		failure, password, host, command, user)
}
