package datacmd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// FindDataName is [dataName] for an argument that may also be a relative path, or a volume key of the working directory's
// project. A name that the backups know keeps its meaning.
func FindDataName(ctx context.Context, a *command.App, argument string) (string, error) {
	if argument == "" || filepath.IsAbs(argument) {
		return dataName(argument), nil
	}
	folder, _ := filepath.Abs(argument) // without a working directory, nothing matches
	folder = state.LivePath(folder)
	isPath := strings.HasPrefix(argument, ".") || strings.Contains(argument, "/")
	options := compose.Options{Env: os.Environ()}
	var swarm compose.Swarm
	if project := compose.ProjectName(options); isPath && project != "" {
		swarm, _ = a.DeployClient().DescribeSwarm(ctx, project) // knownData reports an unreachable swarm
	}
	names := append([]string{argument}, compose.VolumeNames(ctx, options, argument, swarm.Stored)...)
	if isPath {
		physical, _ := liveFolder(".")
		names = append(names, folder, filepath.Join(physical, argument))
	}
	if len(names) == 1 {
		return argument, nil
	}
	inUse, saved, err := knownData(ctx, a)
	if err != nil || saved[argument] {
		return argument, err
	}
	for _, known := range []map[string]bool{inUse, saved} {
		for _, name := range names {
			if known[name] {
				return name, nil
			}
		}
	}
	if !isPath {
		return argument, nil
	}
	for parent := range inUse {
		if claims.Within(folder, parent) {
			return "", fmt.Errorf("%q is saved as a part of the folder %s: give that folder instead", argument, escape.Argument(parent))
		}
	}
	return "", command.Exitf(command.ExitNotFound, "no backup is of %q or of a volume that stands for it: use a name from 'swarmctl backup ls'", folder)
}

// knownData returns the names of the data that the swarm has, and of that in the repository.
func knownData(ctx context.Context, a *command.App) (inUse, saved map[string]bool, _ error) {
	inUse, saved = map[string]bool{}, map[string]bool{}
	return inUse, saved, WithBackups(a, func(client skep.DataBackupsClient) error {
		listed, err := client.ListBackups(ctx, &skep.ListBackupsRequest{})
		if err != nil {
			return err
		}
		for _, b := range listed.Backups {
			inUse[b.Name] = true
		}
		all, err := client.ListSnapshots(ctx, &skep.ListSnapshotsRequest{})
		for _, s := range all.GetSnapshots() {
			saved[s.Name] = true
		}
		return err
	})
}
