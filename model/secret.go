package model

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

const (
	// MaxSecretSize is the largest size of a secret's data, in bytes.
	MaxSecretSize = 512_000 - 1
	// MaxConfigSize is the largest size of a config's data, in bytes.
	MaxConfigSize = 1_024_000 - 1
)

// CheckSecret checks the spec of a new secret. Its errors have kind Invalid.
func CheckSecret(spec *api.SecretSpec) error {
	if spec == nil {
		return Errorf(Invalid, "secret spec is required")
	}
	if err := CheckObjectName("secret", spec.GetAnnotations().GetName()); err != nil {
		return err
	}
	if err := CheckWellFormed("secret", spec); err != nil {
		return err
	}
	if err := checkTemplating("secret", spec.GetTemplating()); err != nil {
		return err
	}
	switch driver := spec.GetDriver(); {
	case driver == nil:
		return checkSize("secret", len(spec.GetData()), MaxSecretSize)
	case driver.GetName() == "":
		return Errorf(Invalid, "secret.driver has no name: set the name, or provide data instead of a driver")
	case !validPluginName(driver.GetName()):
		return Errorf(Invalid, "secret.driver name %.80q is not valid: use a plugin name such as vault or org/vault:1.0", driver.GetName())
	case len(spec.GetData()) > 0:
		return checkSize("secret", len(spec.GetData()), MaxSecretSize)
	default:
		return nil
	}
}

// TemplateDriver is the only supported templating driver. Package template implements it.
const TemplateDriver = "golang"

func checkTemplating(what string, driver *api.Driver) error {
	if driver != nil && driver.GetName() != TemplateDriver {
		return Errorf(Invalid, "%s.templating is %.80q: the only supported driver is %q", what, driver.GetName(), TemplateDriver)
	}
	return nil
}

// CheckConfig checks the spec of a new config. Its errors have kind Invalid.
func CheckConfig(spec *api.ConfigSpec) error {
	if spec == nil {
		return Errorf(Invalid, "config spec is required")
	}
	if err := CheckObjectName("config", spec.GetAnnotations().GetName()); err != nil {
		return err
	}
	if err := CheckWellFormed("config", spec); err != nil {
		return err
	}
	if err := checkTemplating("config", spec.GetTemplating()); err != nil {
		return err
	}
	return checkSize("config", len(spec.GetData()), MaxConfigSize)
}

func checkSize(what string, size, limit int) error {
	if size == 0 || size > limit {
		return Errorf(Invalid, "%s data has %d bytes: must be between 1 and %d bytes", what, size, limit)
	}
	return nil
}

// CheckSecretUpdate verifies that an update changes only labels. Omitted fields count as
// unchanged, because reads redact the data.
func CheckSecretUpdate(old, spec *api.SecretSpec) error {
	if spec == nil {
		return Errorf(Invalid, "secret spec is required")
	}
	if err := CheckWellFormed("secret", spec); err != nil {
		return err
	}
	if err := checkSameDriver("secret.driver", old.GetDriver(), spec.GetDriver()); err != nil {
		return err
	}
	if err := checkSameDriver("secret.templating", old.GetTemplating(), spec.GetTemplating()); err != nil {
		return err
	}
	return checkOnlyLabels("secret", old.GetAnnotations(), spec.GetAnnotations(), old.GetData(), spec.GetData())
}

// CheckConfigUpdate is CheckSecretUpdate for a config.
func CheckConfigUpdate(old, spec *api.ConfigSpec) error {
	if spec == nil {
		return Errorf(Invalid, "config spec is required")
	}
	if err := CheckWellFormed("config", spec); err != nil {
		return err
	}
	if err := checkSameDriver("config.templating", old.GetTemplating(), spec.GetTemplating()); err != nil {
		return err
	}
	return checkOnlyLabels("config", old.GetAnnotations(), spec.GetAnnotations(), old.GetData(), spec.GetData())
}

// checkSameDriver rejects a changed driver. An omitted driver counts as unchanged.
func checkSameDriver(field string, before, after *api.Driver) error {
	if after.GetName() == "" || proto.Equal(before, after) {
		return nil
	}
	return Errorf(Invalid, "%s cannot change from %.80q to %.80q: only updates to Labels are allowed; create a replacement and update the services that use it", field, before.GetName(), after.GetName())
}

func checkOnlyLabels(what string, before, after *api.Annotations, oldData, newData []byte) error {
	if after.GetName() != before.GetName() {
		return Errorf(Invalid, "%s %.80q cannot be renamed to %.80q: only labels may change", what, before.GetName(), after.GetName())
	}
	if len(newData) > 0 && !bytes.Equal(oldData, newData) {
		return Errorf(Invalid, "the data of %s %.80q cannot change: only updates to Labels are allowed; create a replacement and update the services that use it", what, before.GetName())
	}
	return nil
}
