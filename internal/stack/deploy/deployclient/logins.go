package deployclient

import (
	"fmt"
	"os"

	"github.com/distribution/reference"
	dockerconfig "github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/credentials"
	"github.com/moby/moby/api/pkg/authconfig"
	registrytypes "github.com/moby/moby/api/types/registry"

	"skep/api"
	"skep/internal/images/registry"
	"skep/internal/project/compose"
)

// withLogins returns the services, each with the user's login for its image.
func withLogins(services []compose.Service) ([]compose.Service, error) {
	services = cloneServices(services)
	logins := map[string]string{} // by image, because a credential helper is slow
	for _, s := range services {
		c := s.Spec.GetTask().GetContainer()
		if c == nil {
			continue
		}
		if _, isKnown := logins[c.Image]; !isKnown {
			login, err := RegistryAuth(c.Image)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", s.Source, err)
			}
			logins[c.Image] = login
		}
		if login := logins[c.Image]; login != "" {
			c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: login}
		}
	}
	return services, nil
}

// RegistryAuth returns the user's credentials for an image's registry in the encoding of
// X-Registry-Auth, or "" if the user is not logged in.
func RegistryAuth(image string) (string, error) {
	auth, err := registryLogin(image)
	if err != nil {
		return "", err
	}
	if registry.LoginOf(auth).Empty() {
		return "", nil
	}
	return authconfig.Encode(auth)
}

// registryLogin parses an image name and looks up its registry in the docker CLI's configuration.
func registryLogin(image string) (auth registrytypes.AuthConfig, err error) {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return auth, fmt.Errorf("image %q: %w", image, err)
	}
	file, err := dockerconfig.Load(os.Getenv(dockerconfig.EnvOverrideConfigDir))
	if err != nil {
		return auth, err
	}
	if !file.ContainsAuth() {
		file.CredentialsStore = credentials.DetectDefaultStore(file.CredentialsStore)
	}
	stored, err := file.GetAuthConfig(reference.Domain(name))
	if err != nil {
		return auth, fmt.Errorf("read the login for %s: %w", reference.Domain(name), err)
	}
	return registrytypes.AuthConfig(stored), nil
}
