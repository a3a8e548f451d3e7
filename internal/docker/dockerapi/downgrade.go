package dockerapi

import (
	"encoding/json"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client/pkg/versions"
)

// downgrade adapts a request to an engine with an older API version. An engine ignores options
// that it does not know, so they are rejected here.
type downgrade struct{ from, to string }

// feature is a request option and the API version that introduced it.
type feature struct {
	name, since string
	used        bool
}

// loses reports whether the client has, and the engine lacks, what version v introduced.
func (d downgrade) loses(v string) bool {
	return versions.LessThan(d.to, v) && !versions.LessThan(d.from, v)
}

// apply checks r and returns the query string to send to the engine.
func (d downgrade) apply(r *http.Request) (string, error) {
	if d.from == d.to {
		return r.URL.RawQuery, nil
	}
	features := queryFeatures(r)
	switch route := r.Method + " " + r.URL.Path; {
	case route == "POST /volumes/prune" && d.loses("1.42"):
		return d.volumePruneQuery(r)
	case route == "GET /system/df":
		// The client would read the older format as all zeros. One that names no version expects
		// the format of the announced version, which is the engine's.
		features = append(features, feature{"this disk usage format", "1.52", pathVersion(r.Context()) != ""})
	case route == "POST /containers/create":
		body, err := decode[containerBody](r)
		if err != nil {
			return "", err
		}
		features = append(features, body.features()...)
	}
	for _, f := range features {
		if f.used && d.loses(f.since) {
			return "", invalid("%s requires API version %s, but this node's Docker Engine supports %s; upgrade the engine, or set DOCKER_API_VERSION=%[3]s so that the client does without it", f.name, f.since, d.to)
		}
	}
	return r.URL.RawQuery, nil
}

// volumePruneQuery prevents data loss. Since API 1.42 a prune spares named volumes unless the
// filter "all" is set. Older engines always delete them, and reject that filter.
func (d downgrade) volumePruneQuery(r *http.Request) (string, error) {
	f, err := parseFilters(r, "all", "label", "label!")
	if err != nil {
		return "", err
	}
	if f.matchBool("all", false) {
		return "", invalid("this node's Docker Engine (API %s) would also prune named volumes; use docker volume prune --all if that is intended", d.to)
	}
	delete(f, "all")
	encoded, err := json.Marshal(f)
	return url.Values{"filters": {string(encoded)}}.Encode(), err
}

func queryFeatures(r *http.Request) []feature {
	uses := func(param, prefix string, verbs ...string) bool {
		return r.URL.Query().Get(param) != "" && strings.HasPrefix(r.URL.Path, prefix) &&
			(len(verbs) == 0 || slices.Contains(verbs, path.Base(r.URL.Path)))
	}
	return []feature{
		{"platform", "1.41", uses("platform", "/containers/", "create")},
		{"signal", "1.42", uses("signal", "/containers/", "stop", "restart")},
		{"platform", "1.46", uses("platform", "/images/", "push")},
		{"platform", "1.48", uses("platform", "/images/", "get", "load", "history")},
		{"platform", "1.49", uses("platform", "/images/", "json")},
		{"platforms", "1.50", uses("platforms", "/images/")},
	}
}

// containerBody holds the container options that were added after API 1.40. ConsoleSize is left
// out: the CLI always sends it, and resizes the terminal after the start anyway.
type containerBody struct {
	MacAddress  string
	Healthcheck struct{ StartInterval time.Duration }
	HostConfig  struct {
		CgroupnsMode string
		Annotations  map[string]string
		Umask        *json.RawMessage
		Mounts       []struct {
			BindOptions   mount.BindOptions
			VolumeOptions mount.VolumeOptions
			TmpfsOptions  mount.TmpfsOptions
			ImageOptions  *mount.ImageOptions
		}
	}
	NetworkingConfig struct {
		EndpointsConfig map[string]struct {
			MacAddress string
			DriverOpts map[string]string
			GwPriority int
		}
	}
}

func (c containerBody) features() []feature {
	const sysctls = "com.docker.network.endpoint.sysctls"
	out := []feature{
		{"HostConfig.CgroupnsMode", "1.41", c.HostConfig.CgroupnsMode != ""},
		{"HostConfig.Annotations", "1.43", len(c.HostConfig.Annotations) > 0},
		{"Healthcheck.StartInterval", "1.44", c.Healthcheck.StartInterval != 0},
		{"more than one network", "1.44", len(c.NetworkingConfig.EndpointsConfig) > 1},
		{"HostConfig.Umask", "1.56", c.HostConfig.Umask != nil},
	}
	for _, m := range c.HostConfig.Mounts {
		out = append(out,
			feature{"BindOptions.CreateMountpoint", "1.42", m.BindOptions.CreateMountpoint},
			feature{"BindOptions.ReadOnlyForceRecursive", "1.44", m.BindOptions.ReadOnlyForceRecursive},
			feature{"VolumeOptions.Subpath", "1.45", m.VolumeOptions.Subpath != ""},
			feature{"TmpfsOptions.Options", "1.46", len(m.TmpfsOptions.Options) > 0},
			feature{"ImageOptions", "1.48", m.ImageOptions != nil},
		)
	}
	for _, e := range c.NetworkingConfig.EndpointsConfig {
		out = append(out,
			feature{"EndpointsConfig.MacAddress", "1.44", e.MacAddress != "" && e.MacAddress != c.MacAddress},
			feature{sysctls, "1.46", e.DriverOpts[sysctls] != ""},
			feature{"EndpointsConfig.GwPriority", "1.48", e.GwPriority != 0},
		)
	}
	return out
}
