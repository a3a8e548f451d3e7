package hostsetup

import (
	"strings"
	"testing"
)

func TestJoinWaitsTwoMinutesForAFirewall(t *testing.T) {
	const reason = "the firewall of b does not admit it yet\n"
	script := "echo 0 >clock; cat >waiting\n" + strings.ReplaceAll(awaitEngine().Script, firewallsWaitingFile, "waiting")
	script = strings.NewReplacer(tunnelsWaitingFile, "none", unlockKeyFile, "none", stateDir, "none").Replace(script)
	for name, c := range map[string]struct {
		activeAt, want string
		fails          bool
	}{
		"its swarmd returns": {activeAt: "90", want: "Waiting for up to two minutes: " + reason},
		"it stays stopped":   {activeAt: "120", want: "Waiting for up to two minutes: " + reason + reason, fails: true},
	} {
		got, err := runScript(t, script, reason, map[string]string{
			"date":      "cat clock",
			"sleep":     "echo $(($(cat clock) + 10)) >clock",
			"docker":    `test "$(cat clock)" -lt ` + c.activeAt + " || echo active",
			"systemctl": "echo 0",
		})
		if got != c.want || (err != nil) != c.fails {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, c.want)
		}
	}
}
