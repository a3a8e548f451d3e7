package registry

import (
	"encoding/base64"
	"encoding/json"

	"github.com/moby/moby/api/pkg/authconfig"
	"github.com/moby/moby/api/types/registry"
)

// Hub is Docker Hub's host in image names.
const Hub = "docker.io"

// Login is what authenticates a client to a registry. The zero value is anonymous.
type Login struct {
	Username, Password           string
	IdentityToken, RegistryToken string
}

// LoginOf returns the credentials in one of Docker's configurations.
func LoginOf(c registry.AuthConfig) Login {
	return Login{
		Username: c.Username, Password: c.Password, IdentityToken: c.IdentityToken, RegistryToken: c.RegistryToken,
	}
}

// ParseLogin decodes the value of an X-Registry-Auth header. given is false if the value is invalid or
// has no credentials, as when the docker CLI is not logged in.
func ParseLogin(encoded string) (login Login, given bool) {
	if c, err := authconfig.Decode(encoded); err == nil {
		login = LoginOf(*c)
	}
	return login, !login.Empty()
}

// Empty reports whether l is anonymous.
func (l Login) Empty() bool { return l == Login{} }

// Encode returns l as the value of an X-Registry-Auth header for a registry.
func (l Login) Encode(host string) string {
	data, _ := json.Marshal(registry.AuthConfig{ // strings always encode
		Username: l.Username, Password: l.Password, IdentityToken: l.IdentityToken, RegistryToken: l.RegistryToken,
		ServerAddress: ServerAddress(host),
	})
	return base64.URLEncoding.EncodeToString(data)
}

// ServerAddress returns the name under which Docker keeps the login for a host.
func ServerAddress(host string) string {
	if host == Hub {
		return "https://index.docker.io/v1/"
	}
	return host
}
