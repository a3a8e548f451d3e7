package registry

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"

	"skep/internal/engine/engineclient"
)

const engineTimeout = 2 * time.Second

// Settings are an engine's mirrors and insecure registries.
type Settings struct {
	registry.ServiceConfig
	// Version is that of the engine.
	Version string
}

// EngineSettings returns a function that reads the settings of the engine at an address. They are empty if
// the address is empty or the engine does not answer.
func EngineSettings(address string) func(context.Context) Settings {
	return func(ctx context.Context) Settings {
		if address == "" {
			return Settings{}
		}
		engine, err := engineclient.Open(address)
		if err != nil {
			return Settings{}
		}
		defer func() { _ = engine.Close() }()
		ctx, cancel := context.WithTimeout(ctx, engineTimeout)
		defer cancel()
		r, err := engine.Info(ctx, client.InfoOptions{})
		if err != nil || r.Info.RegistryConfig == nil {
			return Settings{}
		}
		return Settings{ServiceConfig: *r.Info.RegistryConfig, Version: r.Info.ServerVersion}
	}
}

// endpoint is a registry or one of its mirrors.
type endpoint struct {
	host string
	// insecure skips the verification of certificates, and allows a fallback to plainHTTP.
	insecure, plainHTTP bool
	// partlyInsecure means that the engine lists some of its addresses as insecure, but not all.
	partlyInsecure bool
}

func (s Settings) endpoint(ctx context.Context, host string) endpoint {
	if index := s.IndexConfigs[host]; index != nil {
		return endpoint{host: host, insecure: !index.Secure}
	}
	name := (&url.URL{Host: host}).Hostname()
	if name == "localhost" || net.ParseIP(name).IsLoopback() {
		return endpoint{host: host, insecure: true}
	}
	if len(s.InsecureRegistryCIDRs) == 0 {
		return endpoint{host: host}
	}
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name) // the request reports the error
	return s.endpointAt(host, addresses)
}

// endpointAt returns an insecure endpoint only if the engine lists all of its addresses, because a login could go to any.
func (s Settings) endpointAt(host string, addresses []netip.Addr) endpoint {
	listed := 0
	for _, address := range addresses {
		covers := func(p netip.Prefix) bool { return p.Contains(address.Unmap()) }
		if slices.ContainsFunc(s.InsecureRegistryCIDRs, covers) {
			listed++
		}
	}
	if listed == 0 {
		return endpoint{host: host}
	}
	return endpoint{host: host, insecure: listed == len(addresses), partlyInsecure: listed < len(addresses)}
}

// mirrors returns the mirrors of a registry. An engine has them only for Docker Hub.
func (s Settings) mirrors(ctx context.Context, host string) []endpoint {
	if host != Hub {
		return nil
	}
	var mirrors []endpoint
	for _, address := range s.Mirrors {
		if u, err := url.Parse(address); err == nil && (u.Path == "" || u.Path == "/") {
			mirror := s.endpoint(ctx, u.Host)
			mirror.plainHTTP = u.Scheme == "http"
			mirrors = append(mirrors, mirror)
		}
	}
	return mirrors
}
