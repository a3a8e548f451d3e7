package convert

import (
	"github.com/moby/moby/api/types/swarm"

	"skep/api"
)

var (
	seccompModes = enum[api.Privileges_SeccompOpts_SeccompMode, swarm.SeccompMode]{
		api.Privileges_SeccompOpts_DEFAULT:    swarm.SeccompModeDefault,
		api.Privileges_SeccompOpts_UNCONFINED: swarm.SeccompModeUnconfined,
		api.Privileges_SeccompOpts_CUSTOM:     swarm.SeccompModeCustom,
	}
	appArmorModes = enum[api.Privileges_AppArmorOpts_AppArmorMode, swarm.AppArmorMode]{
		api.Privileges_AppArmorOpts_DEFAULT:  swarm.AppArmorModeDefault,
		api.Privileges_AppArmorOpts_DISABLED: swarm.AppArmorModeDisabled,
	}
)

func privileges(in *api.Privileges) *swarm.Privileges {
	if in == nil {
		return nil
	}
	out := &swarm.Privileges{NoNewPrivileges: in.NoNewPrivileges}
	if c := in.CredentialSpec; c != nil {
		out.CredentialSpec = &swarm.CredentialSpec{Config: c.GetConfig(), File: c.GetFile(), Registry: c.GetRegistry()}
	}
	if c := in.SelinuxContext; c != nil {
		out.SELinuxContext = &swarm.SELinuxContext{Disable: c.Disable, User: c.User, Role: c.Role, Type: c.Type, Level: c.Level}
	}
	if s := in.Seccomp; s != nil {
		out.Seccomp = &swarm.SeccompOpts{Mode: seccompModes[s.Mode], Profile: s.Profile}
	}
	if a := in.Apparmor; a != nil {
		out.AppArmor = &swarm.AppArmorOpts{Mode: appArmorModes[a.Mode]}
	}
	return out
}

func (p *parser) privileges(in *swarm.Privileges) *api.Privileges {
	if in == nil {
		return nil
	}
	out := &api.Privileges{NoNewPrivileges: in.NoNewPrivileges}
	if c := in.CredentialSpec; c != nil {
		out.CredentialSpec = p.credentialSpec(*c)
	}
	if c := in.SELinuxContext; c != nil {
		out.SelinuxContext = &api.Privileges_SELinuxContext{Disable: c.Disable, User: c.User, Role: c.Role, Type: c.Type, Level: c.Level}
	}
	if s := in.Seccomp; s != nil {
		out.Seccomp = &api.Privileges_SeccompOpts{Mode: seccompModes.parse(p, "Seccomp.Mode", s.Mode), Profile: s.Profile}
	}
	if a := in.AppArmor; a != nil {
		out.Apparmor = &api.Privileges_AppArmorOpts{Mode: appArmorModes.parse(p, "AppArmor.Mode", a.Mode)}
	}
	return out
}

func (p *parser) credentialSpec(c swarm.CredentialSpec) *api.Privileges_CredentialSpec {
	out := &api.Privileges_CredentialSpec{}
	switch c {
	case swarm.CredentialSpec{}:
		p.fail("invalid CredentialSpec: set Config, File or Registry")
	case swarm.CredentialSpec{Config: c.Config}:
		out.Source = &api.Privileges_CredentialSpec_Config{Config: c.Config}
	case swarm.CredentialSpec{File: c.File}:
		out.Source = &api.Privileges_CredentialSpec_File{File: c.File}
	case swarm.CredentialSpec{Registry: c.Registry}:
		out.Source = &api.Privileges_CredentialSpec_Registry{Registry: c.Registry}
	default:
		p.fail("invalid CredentialSpec: set only one of Config, File and Registry")
	}
	return out
}
