package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
)

// This file decides what each relative mount becomes. What the swarm already has decides first, so that neither the
// content of a folder nor the machine that deploys it can separate a service from its data.

// markRequested finds the mounts that Options.Send names.
func (t *translator) markRequested() {
	for _, name := range t.options.Send {
		switch m := t.relative[filepath.Clean(t.localPath(name))]; {
		case m == nil:
			t.fail(fmt.Errorf("--send %.200s: no service mounts that path; give it as the files do, relative to %.200s", name, t.dir))
		case m.writable:
			t.failf(m.key, "--send %.200s: sent files are read-only; add :ro to every mount of that path", name)
		case !hasFiles(m.path, t.isOtherMount):
			t.failf(m.key, "--send %.200s: it has no files on this machine; copy them here first", name)
		default:
			m.requested = true
		}
	}
}

// existingVolume returns the key of the volume that m has in the swarm, or "".
func (t *translator) existingVolume(m *relativeMount, has func(name string) bool) string {
	for _, prefix := range []string{plainVolumePrefix, coveredVolumePrefix} {
		if key := m.volumeKey(prefix); has(t.name + "_" + key) {
			return key
		}
	}
	return ""
}

// volumeInUse returns the key of the volume that stands for m, or "". at is where a node has m.
func (t *translator) volumeInUse(m *relativeMount, at nodePath) string {
	if m.requested {
		return ""
	}
	if mounted := t.existingVolume(m, t.swarm.mountsVolume); mounted != "" {
		return mounted
	}
	if slices.Contains(m.deployed, at) || t.wasSent(m) && !m.writable {
		return ""
	}
	return t.existingVolume(m, func(name string) bool {
		return t.swarm.hasVolume(name) && !claims.UsedLater(t.swarm.Claims, at.path, name)
	})
}

// replacesVolume reports whether the user gives up the volume of m for the files in the manager's folder.
func (t *translator) replacesVolume(m *relativeMount) bool {
	accepted := slices.Contains(t.options.AcceptedLosses, t.name+"_"+m.volume)
	return accepted && !m.remote && hasFiles(m.path, t.isOtherMount)
}

func (t *translator) chooseKind(m *relativeMount, bound []nodePath) error {
	at := t.boundAt(m, bound)
	m.volume = t.volumeInUse(m, at)
	info, statErr := os.Stat(m.path)
	m.isFile = statErr == nil && !info.IsDir()
	if t.replacesVolume(m) {
		m.volume = ""
		return nil
	}
	m.sent = m.requested || t.wasSent(m) || strings.HasPrefix(m.volume, coveredVolumePrefix)
	staysOnNode := !m.sent && at.path != "" && (m.writable || !m.wasConfig)
	switch {
	case m.volume != "" && m.isFile:
		return fmt.Errorf("%.200s is a file, but the swarm has it as the volume %s_%s; rename the file", m.path, t.name, m.volume)
	case m.volume != "" && !m.sent:
		if hasFiles(m.path, t.isOtherMount) {
			t.noteUnsent(m, "the swarm keeps that folder in the volume "+t.name+"_"+m.volume, t.howToBind(m))
		}
		return nil
	case staysOnNode && m.remote:
		m.bound = at
		stays := fmt.Sprintf("stays %.200s on its node, as it was first deployed on a manager", at.path)
		if !t.swarm.Remote {
			stays = fmt.Sprintf("stays %.200s on the node that has the service's data, which is not this one", at.path)
		}
		if hasFiles(m.path, t.isOtherMount) {
			t.noteUnsent(m, "the mount "+stays, "change them on that node")
		} else {
			t.informf(m.key, "%.200s %s", m.path, stays)
		}
		return nil
	case statErr != nil && (m.sent || m.wasConfig):
		return fmt.Errorf("%w; restore it, because the service has its content now: git may ignore it", statErr)
	case !m.sent && !m.remote:
		return nil
	}
	err := t.takeFromThisMachine(m, statErr)
	if err != nil && !m.remote && m.volume == "" && !m.requested { // a manager can mount what it cannot send
		m.sent, m.files = false, nil
		return nil
	}
	return err
}

// takeFromThisMachine turns m into configs, a volume or both. statErr is set if its path is missing.
func (t *translator) takeFromThisMachine(m *relativeMount, statErr error) (err error) {
	if m.inHome && (!m.isFile || !within(m.path, t.dir)) {
		return fmt.Errorf("%.200s is in this machine's home folder; mount an absolute path of a node, or %s", m.path, t.howToBind(m))
	}
	if statErr != nil && looksLikeFile(m.path) {
		return fmt.Errorf("%w; create the file or folder, because its content is sent to the swarm", statErr)
	}
	if m.files, err = filesIn(m.path, m.writable, t.isOtherMount); err != nil {
		return fmt.Errorf("%w, or %s", err, t.howToBind(m))
	}
	m.sent = m.sent || len(m.files) > 0
	writableFolder := m.writable && !m.isFile
	switch {
	case m.sent && !writableFolder:
	case writableFolder && !m.claimed && m.volume == "":
		return fmt.Errorf("%.200s is written only by global services, for which the swarm does not record where the data is; "+
			"use a named volume, add :ro, or %s", m.path, t.howToBind(m))
	case len(t.name+"_"+m.volumeKey(plainVolumePrefix)) > maxVolumeName:
		return fmt.Errorf("%.200s would become a volume with a name of more than %d characters; use a shorter path", m.path, maxVolumeName)
	case m.sent:
		m.volume = m.volumeKey(coveredVolumePrefix)
	default:
		m.volume = m.volumeKey(plainVolumePrefix)
		t.warnf(t.at(m.key), "%.200s becomes the new volume %s_%s, which starts %s; to use a folder that a server has already, "+
			"deploy on a manager", m.path, t.name, m.volume, t.firstContent(m))
	}
	return nil
}

// howToBind returns the step that makes all of mounts folders of a manager.
func (t *translator) howToBind(mounts ...*relativeMount) string {
	var flags []string
	for _, m := range mounts {
		if m.requested {
			return "leave out --send"
		}
		if m.volume != "" {
			flags = append(flags, "--accept-loss "+t.name+"_"+m.volume)
		}
	}
	step := "deploy on a manager"
	if !t.swarm.Remote && mounts[0].remote {
		step = "deploy on the node that has the service's data, as a manager"
	}
	if len(flags) == 0 {
		return step
	}
	return step + " with " + strings.Join(flags, " ") + ", which mounts its folder and leaves the volume's data behind"
}

// noteUnsent says why the services do not get the files that m has on this machine.
func (t *translator) noteUnsent(m *relativeMount, reason, remedy string) {
	if _, err := filesIn(m.path, false, t.isOtherMount); err == nil && !m.inHome {
		send := "--send " + escape.Argument(m.name)
		if m.writable {
			remedy += "; if the services only read them, add :ro and deploy once with " + send
		} else {
			remedy = "to send them from now on, deploy once with " + send
		}
	}
	t.unsent = append(t.unsent, m.name)
	t.warnf(t.at(m.key), "the files in %.200s are not sent, because %s; %s", m.path, reason, remedy)
}
