package state

import (
	"fmt"
	"maps"
	"slices"
)

// MaxUmask masks every permission.
const MaxUmask = 0o777

// UmaskFault continues a sentence about a umask above [MaxUmask].
const UmaskFault = "is above 0777; write it in octal with a leading 0, such as 0077"

// ContainerOptions are the host settings that give a container no access to its host. An engine takes them only when
// it creates the container.
type ContainerOptions struct {
	Umask          *uint32           `json:"umask,omitempty"`
	DomainName     string            `json:"domainname,omitempty"`
	StorageOptions map[string]string `json:"storage_opt,omitempty"`
	OOMKillDisable bool              `json:"oom_kill_disable,omitempty"`
}

// OptionKeys returns the Compose keys of the options that o has, sorted.
func (o ContainerOptions) OptionKeys() []string { return slices.Sorted(maps.Keys(o.fields())) }

// fields returns the options that o has as text, by their Compose keys.
func (o ContainerOptions) fields() map[string]string {
	fields := map[string]string{}
	if o.Umask != nil {
		fields["umask"] = fmt.Sprintf("%04o", *o.Umask)
	}
	if o.DomainName != "" {
		fields["domainname"] = o.DomainName
	}
	var storage []string
	for _, name := range slices.Sorted(maps.Keys(o.StorageOptions)) {
		storage = append(storage, name+"="+o.StorageOptions[name])
	}
	if len(storage) > 0 {
		fields["storage_opt"] = list(storage)
	}
	if o.OOMKillDisable {
		fields["oom_kill_disable"] = "true"
	}
	return fields
}
