package model

import (
	"time"

	"github.com/distribution/reference"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
)

const (
	minHealthDuration = time.Millisecond
	// maxImageLength fits a 255-character name, a 128-character tag and a digest. Longer references
	// are expensive to parse.
	maxImageLength = 1024
)

func checkContainer(c *api.ContainerSpec) error {
	if err := checkSecretReferences(c); err != nil {
		return err
	}
	if err := checkConfigReferences(c); err != nil {
		return err
	}
	if err := checkImage(c.GetImage()); err != nil {
		return err
	}
	targets := make(map[string]bool, len(c.GetMounts()))
	for i, m := range c.GetMounts() {
		if targets[m.GetTarget()] {
			return Errorf(Invalid, "task.container.mounts.%d: duplicate mount point %.200q", i, m.GetTarget())
		}
		targets[m.GetTarget()] = true
		if _, err := ParseTmpfsOptions(m.GetTmpfsOptions().GetOptions()); err != nil {
			return Errorf(Invalid, "task.container.mounts.%d: %w", i, err)
		}
	}
	return checkHealth(c.GetHealthcheck())
}

func checkImage(image string) error {
	if image == "" {
		return Errorf(Invalid, "task.container.image is empty: specify an image, such as nginx:1.27")
	}
	if len(image) > maxImageLength {
		return Errorf(Invalid, "task.container.image %.80q… is too long: %d characters, maximum %d", image, len(image), maxImageLength)
	}
	if _, err := reference.ParseNormalizedNamed(image); err != nil {
		return Errorf(Invalid, "task.container.image %.200q is not an image reference (%w); write it as name[:tag][@digest]", image, err)
	}
	return nil
}

func checkHealth(h *api.HealthConfig) error {
	for _, d := range []struct {
		name  string
		value *durationpb.Duration
	}{
		{"interval", h.GetInterval()},
		{"timeout", h.GetTimeout()},
		{"start_period", h.GetStartPeriod()},
		{"start_interval", h.GetStartInterval()},
	} {
		if v := d.value.AsDuration(); v != 0 && v < minHealthDuration {
			return Errorf(Invalid, "task.container.healthcheck.%s is %v: must be at least %v, or 0 for the default", d.name, v, minHealthDuration)
		}
	}
	if h.GetRetries() < 0 {
		return Errorf(Invalid, "task.container.healthcheck.retries is %d: must not be negative", h.GetRetries())
	}
	return nil
}

// checkSecretReferences requires each secret to have an ID, a name and a unique target.
func checkSecretReferences(c *api.ContainerSpec) error {
	files := make(map[string]bool, len(c.GetSecrets()))
	for i, s := range c.GetSecrets() {
		if s.GetSecretId() == "" || s.GetSecretName() == "" {
			return Errorf(Invalid, "task.container.secrets.%d is incomplete: secret_id and secret_name are required", i)
		}
		if s.GetTarget() == nil {
			return Errorf(Invalid, "task.container.secrets.%d (%.80q) has no target: set file", i, s.GetSecretName())
		}
		if err := checkFile("secret", s.GetSecretName(), s.GetFile(), files); err != nil {
			return err
		}
	}
	return nil
}

// checkConfigReferences is like checkSecretReferences. It also requires a config used as a
// credential spec to have a runtime target.
func checkConfigReferences(c *api.ContainerSpec) error {
	files := make(map[string]bool, len(c.GetConfigs()))
	forRuntime := make(map[string]bool)
	for i, cfg := range c.GetConfigs() {
		if cfg.GetConfigId() == "" || cfg.GetConfigName() == "" {
			return Errorf(Invalid, "task.container.configs.%d is incomplete: config_id and config_name are required", i)
		}
		switch t := cfg.GetTarget().(type) {
		case *api.ConfigReference_File:
			if err := checkFile("config", cfg.GetConfigName(), t.File, files); err != nil {
				return err
			}
		case *api.ConfigReference_Runtime:
			forRuntime[cfg.GetConfigId()] = true
		default:
			return Errorf(Invalid, "task.container.configs.%d (%.80q) has no target: set file or runtime", i, cfg.GetConfigName())
		}
	}
	if s, ok := c.GetPrivileges().GetCredentialSpec().GetSource().(*api.Privileges_CredentialSpec_Config); ok && !forRuntime[s.Config] {
		return Errorf(Invalid, "task.container.privileges.credential_spec uses config %.80q: add it to configs with a runtime target", s.Config)
	}
	return nil
}

func checkFile(what, name string, f *api.FileTarget, taken map[string]bool) error {
	if f.GetName() == "" {
		return Errorf(Invalid, "%s %.80q has no target file name: set file.name", what, name)
	}
	if taken[f.GetName()] {
		return Errorf(Invalid, "%s %.80q has a conflicting target: %.200q is already in use; choose another file name", what, name, f.GetName())
	}
	taken[f.GetName()] = true
	return nil
}
