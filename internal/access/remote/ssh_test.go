package remote

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestFailureNamesItsCause(t *testing.T) {
	t.Parallel()
	for output, want := range map[string]string{
		`Error: unknown command "dial-stdio" for "swarmctl"`:                 "its swarmctl is too old",
		"Welcome\nError: found no swarmd\nStart it.\n":                       "found no swarmd\nStart it.",
		strings.Repeat("banner\n", maxNoise) + "Permission denied.\r\n":      "Permission denied.",
		"ssh: Connection refused\r\nConnection closed by UNKNOWN port 65535": "ssh: Connection refused",
		"": "ssh ended without running swarmctl",
	} {
		var shown strings.Builder
		m := &messages{out: &shown}
		m.Write([]byte(output))
		if err := m.explainExit(nil); !strings.HasPrefix(err.Error(), want) || shown.String() != output {
			t.Errorf("%.80q: got %.80q after showing %.80q", output, err, &shown)
		}
	}
}

func TestHostAsksForAnotherUser(t *testing.T) {
	const advice = `Please login as the user "admin" rather than the user "root".`
	for _, status := range []string{"142", "0"} {
		dir := t.TempDir()
		script := "#!/bin/sh\necho 'Warning: Permanently added a key' >&2; echo '" + advice + "'; echo; exit " + status
		if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir)
		server, _ := Parse("ssh://root@one.test")
		_, runErr := server.Run(t.Context(), "true", nil, io.Discard)
		_, dialErr := server.Dial(t.Context(), "", io.Discard)
		for _, err := range []error{runErr, dialErr} {
			if err == nil || !strings.Contains(err.Error(), advice) {
				t.Errorf("status %s: got %v", status, err)
			}
		}
	}
}

func TestTimeoutFollowsTheConfiguration(t *testing.T) {
	t.Parallel()
	for config, want := range map[string]struct{ unattended, withPrompts time.Duration }{
		"connecttimeout none\nproxyusefdpass no":     {connectTimeout, connectTimeout},
		"connecttimeout 60":                          {0, 0},
		"connecttimeout 5\nproxyjump jump":           {0, 0},
		"connecttimeout none\nproxyjump jump":        {proxyTimeout, 0},
		"connecttimeout none\nproxycommand nc %h %p": {proxyTimeout, 0},
	} {
		unattended, withPrompts := timeoutFor(config, false), timeoutFor(config, true)
		if unattended != want.unattended || withPrompts != want.withPrompts {
			t.Errorf("%q: got %v and, with prompts, %v; want %v", config, unattended, withPrompts, want)
		}
	}
}
