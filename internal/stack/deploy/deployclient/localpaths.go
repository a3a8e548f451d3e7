package deployclient

import (
	"fmt"
	"os"
	"strings"
)

// RefuseLocalPaths returns the error for a remote swarm if the services mount paths of this machine.
func (s *Selection) RefuseLocalPaths() error {
	var mounts []string
	for _, service := range s.Services {
		for _, p := range service.LocalPaths {
			mounts = append(mounts, fmt.Sprintf("%s: %s is on this machine", p.Source, p.Path))
		}
	}
	if len(mounts) == 0 {
		return nil
	}
	return fmt.Errorf("%s\nA remote swarm cannot bind a volume to a relative path. Remove its driver_opts, "+
		"use an absolute path on the nodes, or run swarmctl on a manager", strings.Join(mounts, "\n"))
}

// CreateFolders creates the missing sources of relative bind mounts, as docker compose does.
func (s *Selection) CreateFolders() error {
	for _, service := range s.Services {
		for _, p := range service.LocalPaths {
			if !p.Missing {
				continue
			}
			if err := os.MkdirAll(p.Path, 0o755); err != nil {
				return fmt.Errorf("%s: %w; create the folder and deploy again", p.Source, err)
			}
		}
	}
	return nil
}
