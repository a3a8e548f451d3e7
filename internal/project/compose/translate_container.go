package compose

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
)

// containerExtras holds the settings of a project's service that a swarm has and Docker's loader
// lacks.
type containerExtras struct {
	// These are in Compose's form.
	groups, dnsOptions, securityOptions, tmpfs []string
	oomScore                                   int64

	privileges swarm.Privileges
	mounts     []mount.Mount
}

func (x containerExtras) apply(c *swarm.ContainerSpec) {
	x.privileges.CredentialSpec = c.Privileges.CredentialSpec
	c.Groups, c.OomScoreAdj, c.Privileges, c.Mounts = x.groups, x.oomScore, &x.privileges, append(c.Mounts, x.mounts...)
	if len(x.dnsOptions) > 0 {
		c.DNSConfig = cmp.Or(c.DNSConfig, &swarm.DNSConfig{})
		c.DNSConfig.Options = x.dnsOptions
	}
}

func (s serviceTranslator) takeContainerExtras() {
	x := &s.extras.container
	x.groups, x.dnsOptions, x.oomScore, x.tmpfs = s.GroupAdd, s.DNSOpts, s.OomScoreAdj, s.Tmpfs
	if s.ShmSize > 0 && s.mountsAt(sharedMemory) {
		s.informf(s.key+".shm_size", "has no effect, as in Compose, because the service has a mount at %s", sharedMemory)
	} else if s.ShmSize > 0 {
		x.tmpfs = append(x.tmpfs, fmt.Sprintf("%s:size=%d", sharedMemory, s.ShmSize))
	}
	for _, entry := range x.tmpfs {
		x.mounts = append(x.mounts, s.tmpfsMount(entry))
	}
	for _, option := range s.SecurityOpt {
		switch known, err := s.setSecurityOption(&x.privileges, option); {
		case err != nil:
			s.failf(s.key+".security_opt", "%.200s: %w", option, err)
		case known:
			x.securityOptions = append(x.securityOptions, option)
		default:
			s.dropUnsupported(s.key+".security_opt", fmt.Sprintf("a swarm has no security option %.80q", option))
		}
	}
	s.GroupAdd, s.DNSOpts, s.OomScoreAdj, s.Tmpfs, s.ShmSize, s.SecurityOpt = nil, nil, 0, nil, 0, nil
}

const sharedMemory = "/dev/shm"

// mountsAt reports whether an entry of volumes or tmpfs has a target.
func (s serviceTranslator) mountsAt(target string) bool {
	var targets []string
	for _, v := range s.Volumes {
		targets = append(targets, path.Clean(v.Target))
	}
	for _, entry := range s.Tmpfs {
		written, _, _ := strings.Cut(entry, ":")
		targets = append(targets, path.Clean(written))
	}
	return slices.Contains(targets, target)
}

// tmpfsMount parses TARGET[:OPTION,…].
func (s serviceTranslator) tmpfsMount(entry string) mount.Mount {
	target, options, _ := strings.Cut(entry, ":")
	m := mount.Mount{Type: mount.TypeTmpfs, Target: target, TmpfsOptions: &mount.TmpfsOptions{}}
	for option := range strings.SplitSeq(options, ",") {
		var err error
		switch name, value, _ := strings.Cut(option, "="); {
		case slices.Contains([]string{"", "rw", "noexec", "nosuid", "nodev"}, name): // the defaults
		case name == "ro":
			m.ReadOnly = true
		case name == "exec":
			m.TmpfsOptions.Options = [][]string{{name}}
		case name == "size":
			var size int
			size, err = parseSize(value)
			m.TmpfsOptions.SizeBytes = int64(size)
		case name == "mode":
			var mode uint64
			mode, err = strconv.ParseUint(value, 8, 12)
			m.TmpfsOptions.Mode = fs.FileMode(mode)
		case option == "uid=0", option == "gid=0": // the default owner
		case (name == "uid" || name == "gid") && strings.Contains(options, "mode="): // the mode may lock the user out
			s.dropUnsupported(s.key+".tmpfs", "a swarm cannot set the owner of a tmpfs")
		default:
			s.note("tmpfs", "the option %.40q is ignored: a swarm supports size, mode, ro and exec", option)
		}
		if err != nil {
			s.failf(s.key+".tmpfs", "invalid option %.40q; write it as size=64m or mode=1770", option)
		}
	}
	return m
}

// setSecurityOption applies NAME[=VALUE] or NAME:VALUE, and reports whether a swarm has that option.
func (s serviceTranslator) setSecurityOption(p *swarm.Privileges, option string) (known bool, err error) {
	name, value := option, ""
	if i := strings.IndexAny(option, "=:"); i >= 0 {
		name, value = option[:i], option[i+1:]
	}
	switch {
	case name == "no-new-privileges":
		if p.NoNewPrivileges, err = strconv.ParseBool(cmp.Or(value, "true")); err != nil {
			return true, errors.New("must be true or false")
		}
	case name == "apparmor" && value == "unconfined":
		p.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDisabled}
	case name == "apparmor" && value == "docker-default":
		p.AppArmor = &swarm.AppArmorOpts{Mode: swarm.AppArmorModeDefault}
	case name == "seccomp" && value == "unconfined":
		p.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeUnconfined}
	case name == "seccomp" && value == "builtin":
		p.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeDefault}
	case name == "seccomp":
		profile, err := readText(s.localPath(value))
		if err != nil {
			return true, err
		}
		p.Seccomp = &swarm.SeccompOpts{Mode: swarm.SeccompModeCustom, Profile: []byte(profile)}
		if !json.Valid(p.Seccomp.Profile) {
			return true, errors.New("the profile is not valid JSON")
		}
		return true, s.charge(s.at(s.key+".security_opt"), 0, len(profile))
	case name == "label":
		return setSELinuxLabel(p, value), nil
	default:
		return false, nil
	}
	return true, nil
}

func setSELinuxLabel(p *swarm.Privileges, label string) (known bool) {
	context := valueOr(p.SELinuxContext, swarm.SELinuxContext{})
	parts := map[string]*string{
		"user": &context.User, "role": &context.Role, "type": &context.Type, "level": &context.Level,
	}
	switch part, value, _ := strings.Cut(label, ":"); {
	case part == "disable":
		context.Disable = true
	case parts[part] != nil:
		*parts[part] = value
	default:
		return false
	}
	p.SELinuxContext = &context
	return true
}
