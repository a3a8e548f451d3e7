package docker

import (
	"fmt"

	"skep/agent/exec"
	"skep/api"
	"skep/internal/docker/taskfiles"
)

// credentials returns the security option for a Windows credential spec stored in a config.
func credentials(spec *api.ContainerSpec, deps exec.Dependencies) ([]string, error) {
	source, ok := spec.GetPrivileges().GetCredentialSpec().GetSource().(*api.Privileges_CredentialSpec_Config)
	if !ok {
		return nil, nil
	}
	config, err := deps.Config(source.Config)
	if err != nil {
		return nil, fmt.Errorf("get the credential spec: %w", err)
	}
	return []string{"credentialspec=raw://" + string(config.GetSpec().GetData())}, nil
}

func (e *Executor) files() taskfiles.Dir { return taskfiles.Dir(e.config.FilesDir) }

func (c *controller) removeFiles() error { return c.executor.files().Remove(c.id) }
