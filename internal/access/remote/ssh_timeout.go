package remote

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// proxyTimeout limits the time to reach a server through a jump host or proxy command, which has to log
// in first.
const proxyTimeout = 30 * time.Second

// sshConfig returns the configuration of ssh for s, or "" if ssh does not report it.
func (s Server) sshConfig(ctx context.Context) string {
	cmd := exec.CommandContext(ctx, "ssh", append([]string{"-G"}, sshDestination(s.url)...)...)
	cmd.WaitDelay = time.Second
	config, err := cmd.Output()
	if err != nil {
		return ""
	}
	return string(config)
}

// isSet reports whether an option has a value in the result of sshConfig.
func isSet(config, option string) bool {
	return slices.ContainsFunc(strings.Split(config, "\n"), func(line string) bool {
		name, value, _ := strings.Cut(line, " ")
		return name == option && value != "none"
	})
}

// timeoutOption returns the arguments that limit the time that ssh takes to reach a destination.
func timeoutOption(config string) []string {
	timeout := timeoutFor(config, canPrompt())
	if config == "" || timeout == 0 {
		return nil
	}
	return []string{"-o", fmt.Sprintf("ConnectTimeout=%.0f", timeout.Seconds())}
}

// timeoutFor returns the ConnectTimeout to add to the output of "ssh -G", or 0. That timeout ends when the
// server greets the client: before the server's own prompts, but after those of a jump host.
func timeoutFor(config string, prompts bool) time.Duration {
	switch {
	case isSet(config, "connecttimeout"):
		return 0
	case !isSet(config, "proxyjump") && !isSet(config, "proxycommand"):
		return connectTimeout
	case prompts:
		return 0
	}
	return proxyTimeout
}

// canPrompt reports whether ssh has a way to ask the user: a terminal, or a program that it may run instead.
func canPrompt() bool {
	if terminal, err := os.Open("/dev/tty"); err == nil {
		terminal.Close()
		return true
	}
	require := os.Getenv("SSH_ASKPASS_REQUIRE")
	return require == "force" || require != "never" && os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") != ""
}
