package cli

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"

	"github.com/distribution/reference"
	dockerconfig "github.com/docker/cli/cli/config"
	"github.com/docker/cli/cli/config/credentials"

	"skep/api"
)

// registry defines the flags that involve the image's registry.
func (f *specFlags) registry() {
	f.flag("with-registry-auth", "Send your 'docker login' credentials for the image's registry to the nodes", func(d *draft, send bool) (err error) {
		c := d.container()
		if c == nil {
			return errContainerOnly
		}
		c.PullOptions = &api.ContainerSpec_PullOptions{}
		if !send {
			return nil
		}
		if c.PullOptions.RegistryAuth, err = registryAuth(c.Image); err == nil && c.PullOptions.RegistryAuth == "" {
			// Without pull options, the manager keeps the credentials that the service already has.
			c.PullOptions = nil
			d.warnf("no registry login found for %s; continuing without sending credentials", c.Image)
		}
		return err
	})
}

// registryAuth returns the user's credentials for an image's registry in the encoding of
// X-Registry-Auth, or "" if the user is not logged in.
func registryAuth(image string) (string, error) {
	name, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return "", fmt.Errorf("image %q: %w", image, err)
	}
	file, err := dockerconfig.Load(os.Getenv(dockerconfig.EnvOverrideConfigDir))
	if err != nil {
		return "", err
	}
	if !file.ContainsAuth() {
		file.CredentialsStore = credentials.DetectDefaultStore(file.CredentialsStore)
	}
	auth, err := file.GetAuthConfig(reference.Domain(name))
	if err != nil {
		return "", fmt.Errorf("read the login for %s: %w", reference.Domain(name), err)
	}
	if auth.Username+auth.Password+auth.IdentityToken+auth.RegistryToken == "" {
		return "", nil
	}
	encoded, err := json.Marshal(auth)
	return base64.URLEncoding.EncodeToString(encoded), err
}
