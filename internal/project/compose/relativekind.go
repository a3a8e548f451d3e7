package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/internal/data/mounts"
	"skep/internal/sys/escape"
	"skep/model"
)

// This file examines the relative paths on this machine for package mounts, and explains its decisions.

// markRequested finds the mounts that Options.Send names.
func (t *translator) markRequested() {
	for _, name := range t.options.Send {
		switch m := t.relative[filepath.Clean(t.localPath(name))]; {
		case m == nil:
			t.fail(fmt.Errorf("--send %.200s: no service mounts that path; give it as the files do, relative to %.200s", name, t.dir))
		case m.Writable():
			t.failf(m.key, "--send %.200s: sent files are read-only; add :ro to every mount of that path", name)
		case !hasFiles(m.path, t.isOtherMount):
			t.failf(m.key, "--send %.200s: it has no files on this machine; copy them here first", name)
		default:
			m.Requested = true
		}
	}
}

// isSmallFile reports whether v mounts a file of the project that could be a config, and whether that is empty.
func (m *relativeMount) isSmallFile(v spec.ServiceVolumeConfig) (small, empty bool) {
	info, err := os.Stat(m.path)
	if err != nil || !v.ReadOnly || !filepath.IsLocal(m.Relative) || !info.Mode().IsRegular() {
		return false, false
	}
	return info.Size() <= model.MaxConfigSize, info.Size() == 0
}

// becomesConfig reports whether the mount v of m is replaced with one config.
func (m *relativeMount) becomesConfig(v spec.ServiceVolumeConfig) bool {
	small, empty := m.isSmallFile(v)
	// An empty file keeps the kind that it was deployed with, and stays shared with a service that writes it.
	if empty && (m.Sent || m.Writable() || len(m.AtTargets) > 0) {
		return false
	}
	local := m.local
	local.SmallFile = small
	return mounts.Decide(&m.Path, local) == mounts.Config
}

// decide sets the outcome of m, with its volume and files.
func (t *translator) decide(m *relativeMount) error {
	info, statErr := os.Stat(m.path)
	m.local = mounts.Local{
		Missing: statErr != nil, IsFile: statErr == nil && !info.IsDir(), HasFiles: hasFiles(m.path, t.isOtherMount),
		GivesUpVolume: m.Volume != "" && slices.Contains(t.options.AcceptedLosses, m.Volume),
	}
	useVolume := func(name string) { m.volume = strings.TrimPrefix(name, t.name+"_") }
	useVolume(m.Volume)
	files, sendErr := t.filesToSend(m, statErr)
	m.local.Unsendable = sendErr != nil
	m.outcome = mounts.Decide(&m.Path, m.local)
	switch m.outcome {
	case mounts.LocalFolder:
		m.volume = ""
	case mounts.KeptFolder:
		t.noteKeptFolder(m)
	case mounts.KeptVolume:
		if m.local.HasFiles {
			t.noteUnsent(m, "the swarm keeps that folder in the volume "+m.Volume, t.howToBind(m))
		}
	case mounts.SentFiles:
		m.files = files
		if m.isWritableFolder() {
			useVolume(m.CoveredVolume)
		}
	case mounts.NewVolume:
		useVolume(m.PlainVolume)
		t.warnf(t.at(m.key), "%.200s becomes the new volume %s, which starts %s; to use a folder that a server has already, %s",
			m.path, m.PlainVolume, t.firstContent(m), t.whereToDeploy(m))
	case mounts.FileForVolume:
		return fmt.Errorf("%.200s is a file, but the swarm has it as the volume %s; rename the file", m.path, m.Volume)
	case mounts.AmbiguousFolder:
		return fmt.Errorf("%.200s may or may not be the folder %.200s of node %s, whose relative path was not recorded; "+
			"to use that folder, deploy once on that node, or mount its absolute path; otherwise rename this one",
			m.path, m.Folder.Path, m.Folder.Node)
	case mounts.MissingFiles:
		return fmt.Errorf("%w; restore it, because the service has its content now: git may ignore it", statErr)
	case mounts.Unsendable:
		return sendErr
	}
	return nil
}

func (m *relativeMount) isWritableFolder() bool { return m.Writable() && !m.local.IsFile }

// filesToSend returns the files of m, or why it can become neither configs nor a volume. statErr is set if it is missing.
func (t *translator) filesToSend(m *relativeMount, statErr error) ([]string, error) {
	switch {
	case !m.MaySend():
		return nil, nil
	case m.inHome && (!m.local.IsFile || !within(m.path, t.dir)):
		return nil, fmt.Errorf("%.200s is in this machine's home folder; mount an absolute path of a node, or %s", m.path, t.howToBind(m))
	case statErr != nil && LooksLikeFile(m.path):
		return nil, fmt.Errorf("%w; create the file or folder, because its content is sent to the swarm", statErr)
	}
	files, err := filesIn(m.path, m.Writable(), t.isOtherMount)
	needsVolume := m.isWritableFolder() || len(files) == 0 && !m.IsSent()
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w, or %s", err, t.howToBind(m))
	case m.isWritableFolder() && !m.claimed && m.Volume == "":
		return nil, fmt.Errorf("%.200s is written only by global services, for which the swarm does not record where the data is; "+
			"use a named volume, add :ro, or %s", m.path, t.howToBind(m))
	case needsVolume && len(m.PlainVolume) > maxVolumeName:
		return nil, fmt.Errorf("%.200s would become a volume with a name of more than %d characters; use a shorter path", m.path, maxVolumeName)
	}
	return files, nil
}

func (t *translator) noteKeptFolder(m *relativeMount) {
	stays := fmt.Sprintf("stays %.200s on its node, as it was first deployed on a manager", m.Folder.Path)
	if !t.swarm.Remote && m.Folder.Node != t.swarm.Node {
		stays = fmt.Sprintf("stays %.200s on the node that has the service's data, which is not this one", m.Folder.Path)
	}
	if m.local.HasFiles {
		t.noteUnsent(m, "the mount "+stays, "change them on that node")
	} else {
		t.informf(m.key, "%.200s %s", m.path, stays)
	}
}

func (t *translator) whereToDeploy(m *relativeMount) string {
	if !t.swarm.Remote && m.Remote {
		return "deploy on the node that runs the service, as a manager"
	}
	return "deploy on a manager"
}

// howToBind returns the step that makes all of paths folders of a manager.
func (t *translator) howToBind(paths ...*relativeMount) string {
	var flags []string
	for _, m := range paths {
		if m.Requested {
			return "leave out --send"
		}
		if m.volume != "" {
			flags = append(flags, "--accept-loss "+t.name+"_"+m.volume)
		}
	}
	step := t.whereToDeploy(paths[0])
	if len(flags) == 0 {
		return step
	}
	return step + " with " + strings.Join(flags, " ") + ", which mounts its folder and leaves the volume's data behind"
}

// noteUnsent says why the services do not get the files that m has on this machine.
func (t *translator) noteUnsent(m *relativeMount, reason, remedy string) {
	if _, err := filesIn(m.path, false, t.isOtherMount); err == nil && !m.inHome {
		send := "--send " + escape.Argument(m.Relative)
		if m.Writable() {
			remedy += "; if the services only read them, add :ro and deploy once with " + send
		} else {
			remedy = "to send them from now on, deploy once with " + send
		}
	}
	t.unsent = append(t.unsent, m.Relative)
	t.warnf(t.at(m.key), "the files in %.200s are not sent, because %s; %s", m.path, reason, remedy)
}
