package engines

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
)

// Settings holds top-level keys of an engine's daemon.json.
type Settings map[string]any

const (
	// backendVariable selects the firewall backend of all engines.
	backendVariable = "SKEP_FIREWALL_BACKEND"
	// settingsVariable holds a JSON object with further settings of all engines.
	settingsVariable = "SKEP_DAEMON_JSON"
	backendKey       = "firewall-backend"
	nftables         = "nftables"
)

// checkSettings reports a variable that asks for settings which the engines cannot have.
func checkSettings() error {
	if text := os.Getenv(settingsVariable); text != "" {
		if err := json.Unmarshal([]byte(text), new(Settings)); err != nil {
			return fmt.Errorf("%s must be a JSON object: %w", settingsVariable, err)
		}
	}
	switch backend := os.Getenv(backendVariable); {
	case backend == nftables && !engineIsAtLeast(29, 10):
		return fmt.Errorf("%s=%s needs Docker 29.10 or later: set SKEP_ENGINE", backendVariable, backend)
	case backend != "" && backend != "iptables" && backend != nftables:
		return fmt.Errorf("%s must be iptables or nftables, not %q", backendVariable, backend)
	}
	return nil
}

// usesNftables reports whether all engines start with the nftables backend.
func usesNftables() bool { return os.Getenv(backendVariable) == nftables }

// defaultSettings returns the settings with which engines first start.
func defaultSettings() Settings {
	settings := Settings{}
	_ = json.Unmarshal([]byte(os.Getenv(settingsVariable)), &settings) // it is empty, or checkSettings has accepted it
	// The default is iptables, and older engines reject the key.
	if usesNftables() {
		settings[backendKey] = nftables
	}
	return settings
}

// Configure merges changes into the engine's daemon.json, where nil deletes a key, and restarts dockerd cleanly.
// The settings outlast a reboot.
func (e *Engine) Configure(changes Settings) error {
	if err := e.writeSettings(changes); err != nil {
		return err
	}
	return e.Restart()
}

func (e *Engine) writeSettings(changes Settings) error {
	maps.Copy(e.settings, changes)
	maps.DeleteFunc(e.settings, func(_ string, value any) bool { return value == nil })
	content, err := json.Marshal(e.settings)
	if err != nil {
		return err
	}
	return os.WriteFile(e.settingsFile(), content, 0o644)
}

func (e *Engine) settingsFile() string { return filepath.Join(e.dir, "daemon.json") }

// Environment returns the variables that a swarmd needs beside this engine. With the iptables backend, it is told that
// the kernel has IPVS, so that a test has the same result on every kernel.
func (e *Engine) Environment() []string {
	if e.settings[backendKey] == nftables {
		return nil
	}
	return []string{"SKEP_ASSUME_IPVS=1"}
}

// engineVersion returns the version of the engine under test, or zeros if it does not run.
func engineVersion() (major, minor int) {
	out, _ := exec.Command("dockerd", "--version").Output()
	_, _ = fmt.Sscanf(string(out), "Docker version %d.%d.", &major, &minor)
	return major, minor
}

// engineIsAtLeast reports whether the engine under test has the given version or a later one.
func engineIsAtLeast(major, minor int) bool {
	hasMajor, hasMinor := engineVersion()
	return hasMajor > major || hasMajor == major && hasMinor >= minor
}
